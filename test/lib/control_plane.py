"""The control plane of a real Kubernetes on 127.0.0.1: etcd, kube-apiserver and kube-controller-manager.

There is no scheduler and no kubelet, so no container runs. `bind()` and `report_ready()` update a pod in their place.
"""

import json
import os
import subprocess

from certs import Certs
from daemon import Daemon
from program import Result
from programs import need
from report import wait_for
from server import free_port, temp_dir

TIMEOUT_S = 180
CONTROLLERS = "serviceaccount,statefulset,deployment,replicaset,job,cronjob,endpointslice,disruption,garbagecollector,pvc-protection"


def etcd_server(clients):
    """Returns a Daemon for an etcd of one member, which serves the URL `clients`."""
    peers = "http://127.0.0.1:%d" % free_port()
    return Daemon("etcd", "--listen-client-urls", clients, "--advertise-client-urls", clients, "--listen-peer-urls", peers,
                  "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers)


def api_server(etcd_servers, port, certs, token, *more):
    """Returns a Daemon for kube-apiserver, in which `token` authenticates an administrator."""
    certificate, key = certs.sign("apiserver")
    with open(tokens := certs.path("tokens"), "w", encoding="ascii") as file:
        file.write("%s,admin,admin,system:masters\n" % token)
    return Daemon("kube-apiserver", "--etcd-servers", etcd_servers, "--bind-address=127.0.0.1", "--secure-port=%d" % port,
                  "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
                  "--tls-cert-file", certificate, "--tls-private-key-file", key, "--token-auth-file", tokens,
                  "--authorization-mode=RBAC", "--service-account-issuer=https://127.0.0.1",
                  "--service-account-key-file", certificate, "--service-account-signing-key-file", key, *more)


class ControlPlane:
    def __init__(self):
        need("etcd", "kube-apiserver", "kube-controller-manager", "kubectl")
        self.folder = temp_dir("torc-kubernetes")
        self.config = os.path.join(self.folder, "config")
        self.env = {"PATH": os.environ["PATH"], "HOME": self.folder, "KUBECONFIG": self.config}
        self.certs, self.port, self.token = Certs(), free_port(), os.urandom(16).hex()
        self._write_config("default")
        clients = "http://127.0.0.1:%d" % free_port()
        self.etcd = etcd_server(clients)
        self.api = api_server(clients, self.port, self.certs, self.token)
        self.controllers = Daemon("kube-controller-manager", "--kubeconfig", self.config, "--secure-port=0", "--leader-elect=false",
                                  "--controllers", CONTROLLERS)

    def __enter__(self):
        try:
            self.etcd.start()
            self.api.start(lambda: self.etcd.check_running() and self.kubectl("get", "--raw", "/readyz").code == 0)
            self.controllers.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc):
        for daemon in self.controllers, self.api, self.etcd:
            daemon.kill()

    def _write_config(self, namespace):
        server = {"server": "https://127.0.0.1:%d" % self.port, "certificate-authority": self.certs.ca}
        with open(self.config, "w", encoding="utf-8") as file:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                       "clusters": [{"name": "test", "cluster": server}], "users": [{"name": "test", "user": {"token": self.token}}],
                       "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}]}, file)

    def enter(self, namespace, labels):
        """Creates the namespace, and makes it the default for later commands."""
        self.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": labels}})
        self._write_config(namespace)
        self.until("the namespace's account", lambda: self.names("serviceaccounts"))

    def _run(self, words, stdin=b"", cwd=None):
        return Result(subprocess.run(words, input=stdin, capture_output=True, env=self.env, cwd=cwd, timeout=TIMEOUT_S, check=False))

    def kubectl(self, *words, stdin=b""):
        return self._run(["kubectl", "--kubeconfig", self.config, *words], stdin)

    def shell(self, command, cwd=None):
        """Runs a shell command from the manual. Its kubectl is configured for this API server only."""
        return self._run(["sh", "-ec", command], cwd=cwd)

    def create(self, body):
        self.kubectl("create", "-f", "-", stdin=json.dumps(body).encode()).expect()

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json").expect().out)

    def names(self, kind, *words):
        return sorted(item["metadata"]["name"] for item in self.get(kind, *words)["items"])

    def until(self, what, ready):
        wait_for(what, lambda: self.controllers.check_running() and ready(), pause_s=0.2)

    def bind(self, pod):
        """Binds the pod to a new Node. An unbound pod does not become an endpoint of a service."""
        machine = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "of-" + pod}}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod}, "target": {"kind": "Node", "name": "of-" + pod}}
        for body in machine, binding:
            self.create(body)

    def report_ready(self, pod, address, ready=True):
        """Sets the pod's Ready condition, backdated so that no controller waits for minReadySeconds."""
        condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": "2000-01-01T00:00:00Z"}
        status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": [condition]}
        self.kubectl("patch", "pod", pod, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status})).expect()

    def evict(self, pod):
        """Requests the pod's eviction, as `kubectl drain` does."""
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        path = "/api/v1/namespaces/%s/pods/%s/eviction" % (self.get("pod", pod)["metadata"]["namespace"], pod)
        return self.kubectl("create", "--raw", path, "-f", "-", stdin=json.dumps(body).encode())
