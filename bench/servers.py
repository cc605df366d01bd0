"""The servers that are measured. Each runs on loopback in a temporary directory; leaving its `with` block removes both."""
import contextlib
import dataclasses
import glob
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import typing

WAIT_S = 120  # the longest that any one step may take
SETTLE_S = 3  # the longest wait for background work between two rounds
IDLE_CORES = 0.15  # a server that uses less has no background work
PORTS = range(32000, 32768)  # below the ephemeral ports, which any outgoing connection can take before a server starts
NEXT_PORTS = itertools.cycle(PORTS)
SLOTS, PARTITIONS = 16384, 256
TICKS_PER_S = os.sysconf("SC_CLK_TCK")


class Failed(Exception):
    """A measurement can't be trusted or completed."""


ERRORS = Failed, OSError, ValueError, LookupError, ArithmeticError, subprocess.SubprocessError  # these end one measurement, not the run


@dataclasses.dataclass(frozen=True)
class Programs:
    torcd: str
    torc: str
    redis: str = "redis-server"
    valkey: str | None = None
    etcd_load: str | None = None
    kvrocks: str | None = None
    valkey_benchmark: str | None = None  # of version 9.1 or later, and only with `valkey`


def output(*command: str, codes: tuple[int, ...] = (0,)) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_S, check=False)
    if done.returncode not in codes:
        raise Failed(f"{' '.join(command)} exited with {done.returncode}: {done.stderr[-500:]}{done.stdout[:500]}")
    return done.stdout


def free_ports(count: int) -> list[int]:
    def is_free(port: int) -> bool:
        with contextlib.suppress(OSError), socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
            return True
        return False

    ports = list(itertools.islice(filter(is_free, itertools.islice(NEXT_PORTS, len(PORTS))), count))
    if len(ports) < count:
        raise Failed(f"ports {PORTS[0]} to {PORTS[-1]} are in use")
    return ports


def wait_until(what: str, ready: typing.Callable[[], object]) -> None:
    """Polls ready() until it returns a true value. OSError and Failed count as not ready."""
    deadline, reason = time.monotonic() + WAIT_S, ""
    while time.monotonic() < deadline:
        try:
            if ready():
                return
        except (OSError, Failed) as error:
            reason = str(error)
        time.sleep(0.01)
    raise Failed(f"{what}: not within {WAIT_S} s. {reason}")


def ask(port: int, *commands: str) -> list[str]:
    """Sends inline commands as one pipeline. Returns their replies, which must not be arrays; raises Failed if one is an error."""
    replies = []
    with socket.create_connection(("127.0.0.1", port), timeout=WAIT_S) as conn, conn.makefile("rb") as file:
        conn.sendall("".join(command + "\r\n" for command in commands).encode())
        for command in commands:
            line = file.readline().decode().rstrip()
            if not line or line[0] == "-":
                raise Failed(f"{command}: {line or 'the connection was closed'}")
            replies.append(file.read(int(line[1:]) + 2)[:-2].decode() if line[0] == "$" and line != "$-1" else line[1:])
    return replies


class Server:
    """One process, or the processes of a cluster. Subclasses fill `commands` and `ports`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.dir = tempfile.mkdtemp(prefix="torc-bench-")
        self.seeds: list[str] = []  # of the runs of redis-benchmark so far
        self.commands: list[list[str]] = []
        self.ports: list[int] = []
        self.tls_port = 0
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> "Server":
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in list(self.processes):
            self.kill(node)
        shutil.rmtree(self.dir, ignore_errors=True)

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until all serve."""
        for node, command in enumerate(self.commands):
            if node not in self.processes:
                with open(f"{self.dir}/{node}.log", "ab") as log:
                    self.processes[node] = subprocess.Popen(command, cwd=self.dir, stdout=log, stderr=log, process_group=0)
        wait_until(f"the start of {self.name}", lambda: self.exited() or self.serves())
        for node in self.exited():
            with open(f"{self.dir}/{node}.log", encoding="utf-8", errors="replace") as text:
                raise Failed(f"{self.name} exited: {text.read()[-1000:]}")

    def exited(self) -> list[int]:
        return [node for node, process in self.processes.items() if process.poll() is not None]

    def kill(self, node: int) -> None:
        """Kills the node's whole process group, since Redis forks."""
        process = self.processes.pop(node)
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def serves(self) -> bool:
        return bool(ask(self.ports[0], "GET ready"))

    def info(self, field: str) -> int:
        found = re.search(rf"^{field}:(\d+)", ask(self.ports[0], "INFO everything")[0], re.MULTILINE)
        if not found:
            raise Failed(f"INFO of {self.name} has no {field}")
        return int(found[1])

    def cpu_s(self) -> float:
        """User and system time of all threads, and of children that have ended."""
        seconds = 0.0
        for process in self.processes.values():
            seconds += time.clock_gettime(~process.pid << 3 | 2)  # the clock that clock_getcpuclockid() names
            with open(f"/proc/{process.pid}/stat", encoding="utf-8") as file:
                seconds += sum(map(int, file.read().rsplit(")", 1)[1].split()[13:15])) / TICKS_PER_S
        return seconds

    def total(self, files: str, field: str) -> int:
        """The sum of a field in these files of /proc/PID."""
        found = 0
        for process in self.processes.values():
            for path in glob.glob(f"/proc/{process.pid}/{files}"):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path, encoding="utf-8") as file:  # a thread may exit
                    found += int(re.findall(rf"^{field}:\s*(\d+)", file.read(), re.MULTILINE)[0])
        return found

    def wakeups(self) -> int:
        return self.total("task/*/status", "voluntary_ctxt_switches")

    def written_bytes(self) -> int:
        return self.total("io", "write_bytes")

    def resident_bytes(self) -> int:
        pages = 0
        for process in self.processes.values():
            with open(f"/proc/{process.pid}/statm", encoding="utf-8") as file:
                pages += int(file.read().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def peak_bytes(self) -> int:
        """The largest resident set that any node has had."""
        peak = 0
        for process in self.processes.values():
            with open(f"/proc/{process.pid}/status", encoding="utf-8") as file:
                peak = max(peak, int(re.findall(r"VmHWM:\s*(\d+) kB", file.read())[0]) * 1024)
        return peak

    def settle(self, limit_s: float = SETTLE_S, window_s: float = 0.1) -> bool:
        """Waits for background work to end, so that it does not slow the next server's round. Returns whether it has ended."""
        deadline = time.monotonic() + limit_s
        while time.monotonic() < deadline:
            before = self.cpu_s()
            time.sleep(window_s)
            if self.cpu_s() - before < IDLE_CORES * window_s * len(self.processes):
                return True
        return False


class Torc(Server):
    """Unless `flags` say otherwise it syncs once a second, as its peers do by default."""

    def __init__(self, programs: Programs, *flags: str, name: str = "Torc") -> None:
        super().__init__(name)
        port, peer = free_ports(2)
        self.ports, self.tls_port = [port], port
        self.commands = [[programs.torcd, "--port", str(port), "--peer-port", str(peer), "--data-dir", "data", "--fsync", "everysec", *flags]]


class Redis(Server):
    """Redis or Valkey. It keeps an append-only file, which is as durable as Torc's log."""

    def __init__(self, name: str, program: str, *flags: str, tls: bool = False) -> None:
        super().__init__(name)
        port, self.tls_port = free_ports(2)
        self.ports = [port]
        self.commands = [[program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--appendonly", "yes", *flags,
                          *(["--tls-port", str(self.tls_port), "--tls-auth-clients", "no"] if tls else [])]]


class RedisWithReplicas(Redis):
    """A primary with two asynchronous replicas."""

    def __init__(self, name: str, program: str, *flags: str) -> None:
        super().__init__(name, program, "--repl-diskless-sync-delay", "0", *flags)
        for port in free_ports(2):
            os.mkdir(f"{self.dir}/{port}")
            self.ports.append(port)
            self.commands.append([*self.commands[0], "--port", str(port), "--dir", str(port), "--replicaof", "127.0.0.1", str(self.ports[0])])

    def serves(self) -> bool:
        return ask(self.ports[0], "SET ready 1", "WAIT 2 100")[1] == "2"


class ValkeyCluster(Server):
    """Three primaries with two replicas each, so that each key has three copies."""

    def __init__(self, program: str, *flags: str) -> None:
        super().__init__("Valkey")
        self.ports, self.buses = free_ports(9), free_ports(9)
        for port, bus in zip(self.ports, self.buses):
            os.mkdir(f"{self.dir}/{port}")
            self.commands.append([program, "--bind", "127.0.0.1", "--port", str(port), "--dir", str(port), "--save", "", "--appendonly", "yes",
                                  "--cluster-enabled", "yes", "--cluster-port", str(bus), "--repl-diskless-sync-delay", "0", *flags])

    def serves(self) -> bool:
        return all(ask(port, "PING") for port in self.ports)

    def start(self) -> None:
        super().start()
        for node, port in enumerate(self.ports[:3]):
            ask(port, f"CLUSTER ADDSLOTSRANGE {node * SLOTS // 3} {(node + 1) * SLOTS // 3 - 1}")
        for node, port in enumerate(self.ports):
            ask(port, *(f"CLUSTER MEET 127.0.0.1 {other} {bus}" for other, bus in zip(self.ports[:node], self.buses)))
        for port, primary in zip(self.ports[3:], itertools.cycle(self.ports[:3])):
            wait_until("a replica's primary", lambda: ask(port, f"CLUSTER REPLICATE {ask(primary, 'CLUSTER MYID')[0]}"))
        for port, key in zip(self.ports, "bca"):  # a key of each primary
            wait_until("synced replicas", lambda: ask(port, f"SET {key} 1", "WAIT 2 100")[1] == "2")


class Kvrocks(Server):
    def __init__(self, program: str, *flags: str) -> None:
        super().__init__("Kvrocks")
        self.ports = free_ports(1)
        self.commands = [[program, "--bind", "127.0.0.1", "--port", str(self.ports[0]), "--dir", "data", *flags]]


class TorcCluster(Server):
    CLUSTER_INFO = "CLUSTER INFO"

    def __init__(self, programs: Programs, *flags: str, name: str = "Torc", nodes: int = 3) -> None:
        super().__init__(name)
        self.torc, self.ports, peers = programs.torc, free_ports(nodes), free_ports(nodes)
        join = ",".join(f"127.0.0.1:{peer}" for peer in peers[:3])
        self.commands = [[programs.torcd, "--port", str(port), "--peer-port", str(peer), "--data-dir", f"data{port}",
                          "--join", join, *flags] for port, peer in zip(self.ports, peers)]
        for command in self.commands[:3]:
            command += ["--expect", "3"]

    def serves(self) -> bool:
        """Every node reports a healthy cluster, and every node leads partitions."""
        if len(self.ports) > 3:
            ask(self.ports[0], "CLUSTER SET moves-per-node 32", "CLUSTER SET moves 1024")
            output(self.torc, "-p", str(self.ports[0]), "cluster", "moves", "--watch")
        for port in self.ports:
            info = ask(port, self.CLUSTER_INFO)[0].split()
            if "cluster_state:ok" not in info or f"cluster_size:{len(self.ports)}" not in info:
                return False
        return all(output(self.torc, "-p", str(port), "status") for port in self.ports)


class TorcWithOneLeader(TorcCluster):
    """Node 0 is alone in the leader-zone."""

    def __init__(self, programs: Programs, *flags: str, name: str) -> None:
        super().__init__(programs, *flags, name=name)
        for node, command in enumerate(self.commands):
            command += ["--zone", f"zone{node}"]

    def serves(self) -> bool:
        ask(self.ports[0], "CLUSTER SET leader-zone zone0", "DBSIZE")
        slots = json.loads(output("redis-cli", "-e", "--json", "-p", str(self.ports[0]), "CLUSTER", "SLOTS"))
        return {row[2][1] for row in slots} == {self.ports[0]}


class TorcAsOneRedis(TorcCluster):
    """A cluster with redis-mode standalone. After start(), node 0 leads the home of database 0."""
    CLUSTER_INFO = "CLUSTER SHOW INFO"

    def __init__(self, programs: Programs, *flags: str, name: str = "Torc") -> None:
        super().__init__(programs, "--redis-mode", "standalone", "--partitions", str(PARTITIONS), *flags, name=name)

    def call(self, command: str) -> typing.Any:
        return json.loads(output("redis-cli", "-e", "--json", "-p", str(self.ports[0]), *command.split()))

    def leaders(self) -> list[int]:
        """Returns the port of each partition's leader."""
        return [row[2][1] for row in sorted(self.call("CLUSTER SHOW SLOTS")) for _ in range(row[0], row[1], SLOTS // PARTITIONS)]

    def serves(self) -> bool:
        """Also waits until the leaders are balanced, since the home's leader may change until then."""
        if not super().serves():
            return False
        leaders = self.leaders()
        time.sleep(0.5)
        return len(leaders) == PARTITIONS and min(map(leaders.count, self.ports)) >= PARTITIONS // 3 - 1 and self.leaders() == leaders

    def start(self) -> None:
        super().start()
        leader = self.ports.index(self.leaders()[self.call("KEYSPACE INFO 0")["home"]])
        self.ports[0], self.ports[leader] = self.ports[leader], self.ports[0]
        self.commands[0], self.commands[leader] = self.commands[leader], self.commands[0]
        self.processes[0], self.processes[leader] = self.processes[leader], self.processes[0]

    def wait_master(self) -> None:
        address = ["127.0.0.1", str(self.ports[0])]
        wait_until("the leader as master", lambda: self.call("SENTINEL get-master-addr-by-name mymaster") == address)


class TorcAsEtcd(TorcCluster):
    """A cluster with the etcd port open and the etcd store initialized."""

    def __init__(self, programs: Programs, *flags: str, replicas: int = 3) -> None:
        super().__init__(programs, *flags)
        self.replicas = replicas
        self.etcd_ports, self.http_ports = free_ports(3), free_ports(3)
        for command, etcd, http in zip(self.commands, self.etcd_ports, self.http_ports):
            command += ["--etcd-address", "127.0.0.1", "--etcd-port", str(etcd), "--http-address", "127.0.0.1", "--http-port", str(http)]

    def serves(self) -> bool:
        if not super().serves():
            return False
        with contextlib.suppress(Failed):  # an earlier attempt may have created the keyspace
            ask(self.ports[0], f"KEYSPACE CREATE etcd MODE strong PARTITIONS 1 REPLICAS {self.replicas}")
        ask(self.ports[0], "KEYSPACE USE etcd")
        return bool(output(self.torc, "-p", str(self.ports[0]), "etcd", "init"))


def etcdctl(port: int, *words: str) -> str:
    return output("env", "ETCDCTL_API=3", "etcdctl", "--endpoints", f"127.0.0.1:{port}", *words)


def etcd_leader(ports: list[int]) -> int:
    """Returns the leader's index in `ports`."""
    for node, port in enumerate(ports):
        status = json.loads(etcdctl(port, "-w", "json", "endpoint", "status"))[0]["Status"]
        if status.get("leader") == status["header"]["member_id"]:
            return node
    raise Failed("there is no leader")


class EtcdCluster(Server):
    def __init__(self) -> None:
        super().__init__("etcd")
        ports = free_ports(6)
        self.ports = ports[:3]
        clients, peers = ([f"http://127.0.0.1:{port}" for port in some] for some in (ports[:3], ports[3:]))
        members = ",".join(f"n{node}={peer}" for node, peer in enumerate(peers))
        self.commands = [["etcd", "--name", f"n{node}", "--listen-client-urls", client, "--advertise-client-urls", client,
                          "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", members]
                         for node, (client, peer) in enumerate(zip(clients, peers))]

    def control(self, node: int, *words: str) -> str:
        return etcdctl(self.ports[node], *words)

    def serves(self) -> bool:
        return all(self.control(node, "put", "ready", "1") for node in range(3))

    def leader(self) -> int:
        return etcd_leader(self.ports)
