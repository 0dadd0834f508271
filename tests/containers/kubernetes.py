"""Kubernetes' real API server and controllers, with a stand-in for the rest: kubelet, DNS and the services' proxy."""

import base64
import contextlib
import http.client
import json
import os
import re
import socket
import ssl
import subprocess

from machine import Container, numbers, run, wait_for

# Both are on the loopback interface of the tests' own network namespace.
API_SERVER = ("127.0.0.1", 6443)
MACHINE_ADDRESS = "127.0.0.10"


def request(connection, method, path, body=None, headers=None):
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read()
    except OSError:
        connection.close()
        raise


def trusting_everyone():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


class ControlPlane:
    def __init__(self, directory, cleanup):
        self.directory = directory
        self.cleanup = cleanup
        self.processes = []
        self.connection = http.client.HTTPSConnection(*API_SERVER, context=trusting_everyone())
        cleanup.callback(self.connection.close)
        self.token = os.urandom(16).hex()
        (directory / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", directory / "key")
        self.config = directory / "config"
        server = {"server": "https://{}:{}".format(*API_SERVER), "insecure-skip-tls-verify": True}
        config = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.config.write_text(json.dumps(config))
        self._start("etcd", "--data-dir=etcd", "--unsafe-no-fsync")
        self._start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--cert-dir=certificates",
            "--token-auth-file=tokens",
            "--service-account-issuer=test",
            "--service-account-key-file=key",
            "--service-account-signing-key-file=key",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--advertise-address=10.96.1.1",
            "--endpoint-reconciler-type=none",
            "--disable-admission-plugins=ServiceAccount",
        )
        wait_for("the API server", self._ready)
        controllers = "--controllers=statefulset,disruption"
        self._start(
            "kube-controller-manager", "--kubeconfig=config", controllers, "--leader-elect=false", "--secure-port=0"
        )

    def _start(self, *command):
        log = self.directory / f"{command[0]}.log"
        with log.open("w") as file:
            process = subprocess.Popen(command, cwd=self.directory, stdout=file, stderr=file)
        self.processes.append((process, log))
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)

    def _ready(self):
        for process, log in self.processes:
            assert process.poll() is None, log.read_text()
        with contextlib.suppress(OSError):
            return self.request("GET", "/readyz")[0] == 200

    def request(self, method, path, body=None):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": f"application/{kind}"}
        return request(self.connection, method, path, body and json.dumps(body), headers)

    def call(self, method, path, body=None):
        status, answer = self.request(method, path, body)
        assert status < 300, answer
        return json.loads(answer)


class Cluster:
    """A namespace that admits only restricted pods, and the machine that runs them."""

    def __init__(self, control, network, host, image):
        self.control = control
        self.network = network
        self.host = host
        self.image = image
        self.namespace = f"test-{next(numbers)}"
        self.core = f"/api/v1/namespaces/{self.namespace}"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        control.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        # Of the pods that run, by name.
        self.pods = {}
        self.containers = {}
        self.ready = set()
        self.started = []
        self.exposed = set()

    def list(self, kind):
        return self.control.call("GET", f"{self.core}/{kind}")["items"]

    def create_secret(self, name, files):
        self.control.call("POST", f"{self.core}/secrets", {"metadata": {"name": name}, "stringData": files})

    def secret(self, name):
        data = self.control.call("GET", f"{self.core}/secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def wait_for_rollout(self):
        """Runs the pods until the controller is content, like `kubectl rollout status`."""

        def done():
            self.synchronize()
            [found] = self.control.call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets")["items"]
            status, replicas = found["status"], found["spec"]["replicas"]
            counts = {status.get(key, 0) for key in ["replicas", "readyReplicas", "updatedReplicas"]}
            current = status.get("observedGeneration") == found["metadata"]["generation"]
            return current and counts == {replicas} and len(self.ready) == replicas

        try:
            wait_for("the rollout", done)
        except AssertionError:
            print(*(event["message"] for event in self.list("events")), sep="\n")
            raise

    def probe(self, name, kind):
        [spec] = self.pods[name]["spec"]["containers"]
        probe = spec[kind]["httpGet"]
        self.containers[name].check_running()
        connection = http.client.HTTPConnection(self.containers[name].address, self._port(name, probe["port"]))
        with contextlib.suppress(OSError, http.client.HTTPException), self.network.namespace.socket() as plain:
            plain.settimeout(spec[kind]["timeoutSeconds"])
            plain.connect((connection.host, connection.port))
            connection.sock = trusting_everyone().wrap_socket(plain) if probe["scheme"] == "HTTPS" else plain
            return 200 <= request(connection, "GET", probe["path"])[0] < 400
        return False

    def synchronize(self):
        pods, services = self.list("pods"), self.list("services")
        for service in services:
            self._expose(service)
        for pod in pods:
            name = pod["metadata"]["name"]
            path = f"{self.core}/pods/{name}"
            if "deletionTimestamp" in pod["metadata"]:
                self.ready.discard(name)
                self.containers[name].stop(pod["spec"]["terminationGracePeriodSeconds"])
                del self.pods[name]
                self.network.hosts.set(self._host_name(pod), None)
                self.control.call("DELETE", f"{path}?gracePeriodSeconds=0")
                continue
            if name not in self.pods:
                self.control.call(
                    "POST", f"{path}/binding", {"metadata": {"name": name}, "target": {"name": "machine"}}
                )
                self._start(pod)
            # Far more often than a kubelet, so that a rolling update goes on at the first moment that the probe allows.
            ready = self.probe(name, "readinessProbe")
            if ready != (name in self.ready):
                self.ready ^= {name}
                conditions = [{"type": "Ready", "status": str(ready)}]
                self.control.call("PATCH", f"{path}/status", {"status": {"phase": "Running", "conditions": conditions}})
            headless = [
                service
                for service in services
                if service["metadata"]["name"] == pod["spec"]["subdomain"] and service["spec"]["clusterIP"] == "None"
            ]
            published = any(name in self._endpoints(service) for service in headless)
            self.network.hosts.set(self._host_name(pod), self.containers[name].address if published else None)

    def _host_name(self, pod):
        return f"{pod['spec']['hostname']}.{pod['spec']['subdomain']}.{self.namespace}.svc.cluster.local"

    def _start(self, pod):
        name = pod["metadata"]["name"]
        [spec] = pod["spec"]["containers"]
        security = pod["spec"]["securityContext"]
        assert not pod["spec"]["enableServiceLinks"]
        volumes = {volume["name"]: self._volume(volume, security) for volume in pod["spec"]["volumes"]}
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in spec["volumeMounts"]}
        command = spec.get("command", self.image.entrypoint) + spec.get("args", self.image.arguments)
        user = (security["runAsUser"], security["runAsGroup"])
        self.containers[name] = Container(self.network, self.image, name, command, self._environment(pod), mounts, user)
        self.pods[name] = pod
        self.started.append(name)

    def _environment(self, pod):
        metadata = pod["metadata"]
        fields = {"metadata.name": metadata["name"], "status.hostIP": MACHINE_ADDRESS}
        fields |= {f"metadata.labels['{key}']": value for key, value in metadata["labels"].items()}
        variables = {}
        for variable in pod["spec"]["containers"][0]["env"]:
            match variable.get("valueFrom"):
                case {"fieldRef": {"fieldPath": path}}:
                    value = fields[path]
                case {"secretKeyRef": {"name": secret, "key": key}}:
                    value = self.secret(secret)[key]
                case _:
                    # Only earlier variables are replaced.
                    value = re.sub(r"\$\((\w+)\)", lambda use: variables.get(use[1], use[0]), variable["value"])
            variables[variable["name"]] = value
        return variables

    def _volume(self, volume, security):
        if "secret" in volume:
            directory = self.network.directory / f"secret-{next(numbers)}"
            directory.mkdir()
            for file, text in self.secret(volume["secret"]["secretName"]).items():
                (directory / file).write_text(text)
            return directory
        directory = self.network.directory / volume["persistentVolumeClaim"]["claimName"]
        if not directory.exists():
            (directory / "lost+found").mkdir(0o700, parents=True)
            # Unlike Docker's, a new volume belongs to root.
            if "fsGroup" in security:
                os.chown(directory, 0, security["fsGroup"])
                directory.chmod(0o2775)
        return directory

    def _port(self, name, port):
        ports = self.pods[name]["spec"]["containers"][0]["ports"]
        return {port["name"]: port["containerPort"] for port in ports}.get(port, port)

    def _endpoints(self, service):
        spec = service["spec"]
        return [
            name
            for name, pod in list(self.pods.items())
            if spec["selector"].items() <= pod["metadata"]["labels"].items()
            and (name in self.ready or spec.get("publishNotReadyAddresses"))
        ]

    def _expose(self, service):
        name, spec = service["metadata"]["name"], service["spec"]
        if name in self.exposed or spec["clusterIP"] == "None":
            return
        self.exposed.add(name)
        self.network.namespace.ip(f"address add {spec['clusterIP']}/32 dev lo")
        self.network.hosts.set(f"{name}.{self.namespace}.svc.cluster.local", spec["clusterIP"])
        for port in spec["ports"]:

            def target(port=port):
                for pod in self._endpoints(service):
                    return self.containers[pod].address, self._port(pod, port["targetPort"])
                return None

            self.network.forward(self.network.namespace.socket(), (spec["clusterIP"], port["port"]), target)
            if spec["type"] == "NodePort":
                self.network.forward(socket.socket(), (MACHINE_ADDRESS, port["nodePort"]), target)
            elif spec["type"] == "LoadBalancer":
                address = f"127.0.1.{len(self.exposed)}"
                self.network.forward(socket.socket(), (address, port["port"]), target)
                self.host.hosts.set(
                    service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"], address
                )
