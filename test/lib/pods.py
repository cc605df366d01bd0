"""Simulates pods without Kubernetes: network namespaces with the command, environment, secrets, probes and hook from the manifests. As
in Kubernetes, a restarted pod keeps its name and volume, but gets a new address."""

import os
import re
import subprocess
import urllib.error
import urllib.request

import names
from crashes import Process
from program import clean_env
from report import WAIT_S, Failure, check, check_equal, wait_for
from s3_store import FOREIGN
from server import temp_dir

NAMESPACE = "shop"
HOOK_S = 240
ZONE_LABEL = "metadata.labels['topology.kubernetes.io/zone']"

# Mounts the secrets in a private /etc for the pod, keeping the files that `ip netns exec` has put there.
MOUNT = """
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work"
for file in hosts resolv.conf; do
    touch "$1/$file"
    mount --bind "/etc/$file" "$1/$file"
done
mount -t overlay none /etc -o "lowerdir=/etc,upperdir=$1/upper,workdir=$1/work"
for file in hosts resolv.conf; do mount --bind "$1/$file" "/etc/$file"; done
shift
while [ "$1" != -- ]; do
    mkdir -p "$2"
    mount --bind "$1" "$2"
    shift 2
done
shift
exec "$@"
"""


def image():
    """Returns the environment variables that the Dockerfile sets."""
    with open(os.path.join(names.ROOT, "deploy", "Dockerfile"), encoding="utf-8") as file:
        words = re.search(r"^ENV (.*)", file.read(), re.M)[1].split()
    return dict(word.split("=", 1) for word in words)


class Secrets:
    """Kubernetes secrets as {name: {key: text}}. Each mounted secret gets a folder."""

    def __init__(self, **secrets):
        self.values = {name.replace("_", "-"): values for name, values in secrets.items()}

    def folder(self, volume):
        """Creates a secret's folder in the kubelet's layout, where an update swaps the single symlink `..data`."""
        folder = temp_dir("torc-secret")
        if volume["secretName"] not in self.values:
            check(volume.get("optional"), "there is no secret %s", volume["secretName"])
            return folder
        values = self.values[volume["secretName"]]
        os.mkdir(os.path.join(folder, "..first"))
        os.symlink("..first", os.path.join(folder, "..data"))
        for item in volume.get("items") or [{"key": key, "path": key} for key in values]:
            with open(os.path.join(folder, "..first", item["path"]), "w", encoding="utf-8") as file:
                file.write(values[item["key"]])
            os.symlink(os.path.join("..data", item["path"]), os.path.join(folder, item["path"]))
        return folder


class Container:
    """The first container of a pod's manifest, in namespace `i` of `net`."""

    def __init__(self, net, i, pod, secrets, name):
        self.net, self.i, self.name, self.secrets = net, i, name, secrets
        self.spec = pod["containers"][0]
        volumes = {volume["name"]: volume["secret"] for volume in pod.get("volumes", ()) if "secret" in volume}
        self.mounts = []
        for mount in self.spec["volumeMounts"]:
            if mount["name"] in volumes:
                self.mounts += [secrets.folder(volumes[mount["name"]]), mount["mountPath"]]

    def _value(self, entry, env):
        source = entry.get("valueFrom", {})
        if "secretKeyRef" in source:
            return self.secrets.values[source["secretKeyRef"]["name"]][source["secretKeyRef"]["key"]]
        if "fieldRef" in source:
            return {"metadata.namespace": NAMESPACE, "metadata.name": self.name, ZONE_LABEL: ""}[source["fieldRef"]["fieldPath"]]
        return re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], entry["value"])

    def env(self, **more):
        env = {name: value for name, value in clean_env(**image()).items() if not name.startswith(FOREIGN)}
        env["PATH"] = "%s:%s" % (os.path.dirname(os.path.realpath(names.TORCD)), env["PATH"])
        for entry in self.spec.get("envFrom", ()):
            env.update(self.secrets.values[entry["secretRef"]["name"]])
        for entry in self.spec["env"]:
            env[entry["name"]] = self._value(entry, env)
        return dict(env, **more)

    def words(self, command):
        if self.mounts:
            command = ["sh", "-euc", MOUNT, "-", temp_dir("torc-etc"), *self.mounts, "--", *command]
        return [*self.net.wrap(self.i), *command]


class Pod:
    """A pod of the StatefulSet. At each start, `of(pod)` returns its Container from the current manifests."""

    def __init__(self, net, i, of):
        self.net, self.i, self.of = net, i, of
        self.name = "torc-%d" % i
        self.volume = temp_dir()
        self.process = self.container = None
        self.log_start = 0  # offset in the log where the current process's lines begin
        self.ready = False  # whether the service routes clients to this pod

    @property
    def pid(self):
        """The pid of torcd, which the wrapper commands exec."""
        return self.process.pid

    def env(self):
        return self.container.env(TORC_DATA_DIR=os.path.join(self.volume, "data"))

    def start(self):
        self.container = self.of(self)
        with open(os.path.join(self.volume, "log"), "ab") as log:
            self.log_start = log.tell()
            self.process = Process(self.container.words(self.container.spec["command"]), log.name, env=self.env(), cwd=self.volume)

    def run(self, *command, timeout_s=HOOK_S):
        """Runs a command in the pod, like `kubectl exec`."""
        return subprocess.run(self.container.words(command), env=self.env(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False, timeout=timeout_s)

    def probe(self, kind):
        path = self.container.spec[kind]["httpGet"]["path"]
        try:
            with urllib.request.urlopen("http://%s:7402%s" % (self.net.address(self.i), path), timeout=WAIT_S) as answer:
                return answer.status == 200
        except OSError:
            return False

    def why_not_ready(self):
        """Returns the text of a failing readiness probe, or "" if it passes."""
        try:
            urllib.request.urlopen("http://%s:7402/readyz" % self.net.address(self.i), timeout=WAIT_S).close()
            return ""
        except urllib.error.HTTPError as answer:
            return answer.read().decode()
        except urllib.error.URLError as error:  # it does not listen yet
            return str(error.reason)

    def lose_volume(self):
        check(self.process.poll() is not None, "%s runs", self.name)
        self.volume = temp_dir()

    def wait_wrong_name(self):
        """Waits until torcd logs that its name is unknown or resolves to another machine. The liveness probe must still pass."""
        def found():
            with open(os.path.join(self.volume, "log"), "rb") as file:
                file.seek(self.log_start)
                return re.search(rb" advertise_host_unknown | of_this_machine=no", file.read())

        wait_for(self.name + " to look up its name", lambda: self.process.poll() is not None or found(), pause_s=0.1)
        check(self.probe("livenessProbe"), "%s is not alive without its name:\n%s", self.name, self.log())

    def wait_ready(self):
        try:
            wait_for(self.name + " to be ready", lambda: self.process.poll() is not None or self.probe("readinessProbe"), pause_s=0.1)
            check(self.process.poll() is None, "%s has ended", self.name)
        except Failure as failure:
            failure.add_note(self.log())
            raise
        check(self.probe("livenessProbe"), "%s is ready, and not alive", self.name)
        self.ready = True

    def log(self):
        with open(os.path.join(self.volume, "log"), encoding="utf-8") as file:
            return "".join(file.readlines()[-15:])

    def stop(self, hook=True):
        self.ready = False
        if hook:
            said = self.run(*self.container.spec["lifecycle"]["preStop"]["exec"]["command"])
            check(said.returncode == 0 and re.search(r"^OK(: .*)?\n\Z", said.stdout, re.M), "the hook of %s: %s", self.name, said.stdout[-500:])
        self.process.terminate()
        check_equal(self.process.wait(WAIT_S), 0, "exit code of %s" % self.name)
