"""Points a library's tests at a running Balsa, and writes their outcomes as JSON."""

import json
import os
import sys
import types

import pytest

# Optional packages of RedisVL: its embedding models, and its translator of SQL.
OPTIONAL = ("sentence-transformers", "sentence_transformers", "sql-redis is required")
outcomes = {}


class RunningServer:
    """Takes the place of the container that RedisVL's tests would start."""

    def __init__(self, **options):
        pass

    def start(self):
        pass

    def stop(self):
        pass

    def get_service_host_and_port(self, service, port):
        return "127.0.0.1", int(os.environ["BALSA_PORT"])


sys.modules["testcontainers"] = types.ModuleType("testcontainers")
sys.modules["testcontainers.compose"] = types.SimpleNamespace(DockerCompose=RunningServer)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if report.failed:
        reason = call.excinfo.exconly() if call.excinfo else str(report.longrepr)
        lacks_package = any(name in reason for name in OPTIONAL)
        outcome = {"result": "unavailable" if lacks_package else "failed", "reason": reason[:300]}
        if outcomes.get(item.nodeid, {}).get("result") in (None, "passed"):
            outcomes[item.nodeid] = outcome
    elif report.skipped or report.when == "call":
        outcomes[item.nodeid] = {"result": report.outcome, "reason": ""}
    return report


def pytest_sessionfinish():
    with open(os.environ["BALSA_OUTCOMES"], "w") as file:
        json.dump(outcomes, file)
