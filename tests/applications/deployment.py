"""A primary and its standby behind a load balancer, and one application that uses them."""

import contextlib
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pika

import launch
from application import Application
from harness.brokers import Broker, until
from identity import BROKER, Site
from regions import HOST, Region, balance, issue_certificate

LOGIN = "admin:secret"
# Only an application that hangs takes this long, even on a busy machine.
TIMEOUT_S = int(os.environ.get("HOLDFAST_APPLICATION_TIMEOUT", "300"))


class Deployment:
    def __init__(self, site: Site, application: Application, reports: Path) -> None:
        self.site, self.application, tls = site, application, issue_certificate(site)
        self.serving, self.standby = Region(site, "east", BROKER, tls), Region(site, "west", BROKER, tls)
        self.members = self.serving.members + self.standby.members
        self.ports = balance(site, self.members)
        self.kafka = f"{HOST}:{self.ports['kafka']}"
        self.broker = Broker("holdfast", [self.ports["amqp"]], [f"{HOST}:{self.ports['management']}"], Path())
        for member in self.members:
            listeners = {name: {"listen": member.addresses[name], "anonymousUser": "admin"} for name in ("kafka", "mqtt")}
            listeners["kafka"] |= {"advertisedAddress": HOST, "advertisedPort": self.ports["kafka"]}
            member.config["clients"] = {"listeners": listeners}
            if application.rabbitmq_compatibility:
                member.config["rabbitmqCompatibility"] = application.rabbitmq_compatibility
        self.folder, self.log = site.folder / "application", reports / "application.log"
        self.folder.mkdir()
        # Under its own name, a program in Python would hide the package that it imports.
        self.program = shutil.copy(application.file, self.folder / f"shop{application.file.suffix}")
        self.process: launch.Process | None = None
        self.restarts = 0
        site.callback(self.kill)
        site.callback(lambda: [(reports / f"{it.name}.log").write_text(it.log()) for it in self.members])

    def variables(self) -> dict[str, str]:
        installed = self.application.installed
        folders = [installed / it for it in ("bin", "usr/bin", "usr/sbin", "node_modules/.bin")]
        return {
            "KAFKA": self.kafka,
            "AMQP_URL": self.broker.uri(login=LOGIN),
            "MQTT_PORT": str(self.ports["mqtt"]),
            "MANAGEMENT_URL": f"http://{LOGIN}@{self.broker.management}",
            "HTTP_PORT": str(self.site.port()),
            "PROGRAM": str(self.program),
            "INSTALLED": str(installed),
            "HOME": str(self.folder),
            "PATH": os.pathsep.join([*map(str, folders), os.environ["PATH"]]),
            "LD_LIBRARY_PATH": os.pathsep.join(map(str, installed.glob("usr/lib/*-linux-gnu"))),
            "NODE_PATH": str(installed / "node_modules"),
            "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
            "PYTHONUNBUFFERED": "1",
            "DO_NOT_TRACK": "1",
        }

    def bash(self, script: str, *arguments: str) -> contextlib.AbstractContextManager[launch.Process]:
        return launch.process(["bash", "-uc", script, "bash", *arguments], self.log, self.variables(), self.folder)

    def start(self) -> None:
        self.process = self.site.enter_context(self.bash(self.application.run))

    def supervise(self) -> None:
        if self.process and (code := self.process.poll()) is not None:
            assert self.application.needs_supervisor, f"the application has exited with {code}: see {self.log}"
            self.restarts += 1
            self.kill()
            self.start()

    def stop(self) -> None:
        """As Kubernetes does."""
        assert self.process
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(30)
        self.kill()

    def kill(self) -> None:
        """Also the application's children."""
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process = None

    def bootstrap(self) -> None:
        self.serving.bootstrap()
        self.await_balancer()

    def await_balancer(self) -> None:
        """The test's own clients do not retry."""

        def serves() -> bool:
            with contextlib.suppress(OSError, pika.exceptions.AMQPError), self.broker.channel(login=LOGIN):
                return True
            return False

        until("the load balancer", serves)

    def switch_over(self) -> None:
        former, self.serving = self.serving, self.standby
        self.serving.take_over(former)
        for member in former.members:
            member.stop()
        self.await_balancer()

    def back_up(self) -> None:
        self.serving.command(self.serving.members, "archive", "backup", "good")

    def restore(self, kind: str, name: str, new_name: str) -> None:
        source = f"--archive={self.serving.store['url']}", "--backup=good", f"--work-dir={self.site.folder}/restore-{kind}-{name}"
        self.serving.command(self.serving.members, "restore", kind, *source, f"--{kind}={name}", f"--new-name={new_name}")
