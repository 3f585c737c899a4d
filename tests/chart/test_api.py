"""The CRDs and the chart in a real API server. `API_SERVER` names another kube-apiserver, such as the oldest supported."""

import json
import unittest
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack
from typing import Any, NamedTuple

import pytest
import yaml

from api_server import BIN, ROOT, Object, Rejected, Server, eventually, running
from harness.brokers import RUN

pytestmark = [pytest.mark.slow, pytest.mark.needs("api-server", "helm")]

ALPHA, BETA = "v1alpha1", "v1beta1"
CLUSTER = "MessageQueueCluster"
api: Server


@pytest.fixture(scope="module", autouse=True)
def api_server(request: pytest.FixtureRequest) -> None:
    global api
    stack = ExitStack()
    request.addfinalizer(stack.close)
    api = Server(stack)
    for name in ["shop", "blue", "gone", "system"]:
        api.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    values = "topology.enabled=true,monitoring.dashboard.enabled=true,watchNamespaces={shop,blue,gone}"
    api.run(f"helm install holdfast charts/holdfast --namespace=system --set={values}")
    api.run("kubectl wait crd --all --for=condition=Established --timeout=3m")


def path(version: str, kind: str, namespace: str = "default") -> str:
    plural = kind.lower()[:-1] + "ies" if kind.endswith("y") else kind.lower() + "s"
    return f"/apis/holdfast.dev/{version}/namespaces/{namespace}/{plural}"


def manifest(version: str, kind: str, spec: Object) -> Object:
    return {"apiVersion": f"holdfast.dev/{version}", "kind": kind, "metadata": {"name": "it"}, "spec": spec}


def create(version: str, kind: str, spec: Object, query: str = "") -> None:
    api.request("POST", f"{path(version, kind)}?fieldValidation=Strict&{query}", manifest(version, kind, spec))


class Case(NamedTuple):
    kind: str
    says: str
    good: list[Object]
    bad: list[Object]


def cases() -> Iterator[Case]:
    for kind, rows in yaml.safe_load((ROOT / "tests/chart/rules.yaml").read_text()).items():
        base = {} if kind == CLUSTER else {"cluster": {"name": "orders"}}
        for row in rows:
            good, bad = ([base | yaml.safe_load(row["spec"].replace("$", json.dumps(it))) for it in row[key]] for key in ["good", "bad"])
            yield Case(kind, row["says"], good, bad)


class Rules(unittest.TestCase):
    def test_only_v1beta1_rejects_and_a_stored_object_stays_usable(self) -> None:
        for kind, says, _, bad in cases():
            for spec in bad:
                with self.subTest(spec=spec), ExitStack() as stack:
                    with self.assertRaisesRegex(Rejected, says):
                        create(BETA, kind, spec, "dryRun=All")
                    create(ALPHA, kind, spec)
                    stack.callback(api.request, "DELETE", f"{path(BETA, kind)}/it")
                    # Each kind drops the fields that it lacks.
                    other = {"suspend": True, "deletionPolicy": "retain", "storage": {"deletionPolicy": "Delete"}}
                    api.request("PATCH", f"{path(BETA, kind)}/it", {"metadata": {"labels": {"a": "b"}}, "spec": other})
                    api.request("PATCH", f"{path(ALPHA, kind)}/it/status", {"status": {"observedGeneration": 2}})

    def test_what_works_is_accepted_and_cannot_be_broken_later(self) -> None:
        for kind, says, good, bad in cases():
            for spec in good:
                with self.subTest(spec=spec), ExitStack() as stack:
                    create(BETA, kind, spec)
                    stored = f"{path(BETA, kind)}/it"
                    stack.callback(api.request, "DELETE", stored)
                    with self.assertRaisesRegex(Rejected, says):
                        api.request("PUT", stored, api.request("GET", stored) | {"spec": bad[0]})

    def test_the_user_of_a_declared_permission_may_change_but_not_its_virtual_host(self) -> None:
        for kind, permissions in [("Permission", {}), ("TopicPermission", {"exchange": "x"})]:
            create(BETA, kind, {"cluster": {"name": "it"}, "vhost": "/", "userReference": {"name": "a"}, "permissions": permissions})
            stored = f"{path(BETA, kind)}/it"
            self.addCleanup(api.request, "DELETE", stored)
            api.request("PATCH", f"{stored}/status", {"status": {"clusterUid": "u"}})
            for spec in [{"userReference": {"name": "b"}}, {"userReference": None, "user": "c"}]:
                api.request("PATCH", stored, {"spec": spec})
            with self.assertRaisesRegex(Rejected, "cannot change"):
                api.request("PATCH", stored, {"spec": {"vhost": "other"}})

    def test_acls_that_would_not_be_enforced_are_rejected_in_both_versions(self) -> None:
        base = {"cluster": {"name": "it"}, "vhost": "/", "user": "a"}
        rule = {"resource": {"type": "topic", "name": "orders"}, "operations": ["Read"], "type": "allow", "host": "*"}
        bad = {
            "must be allow": {"type": "deny"},
            "NetworkPolicy": {"host": "10.0.0.1"},
            "either operations": {"operation": "Read"},
            "name is required": {"resource": {"type": "group"}},
        }
        for version in [ALPHA, BETA]:
            create(version, "Permission", base | {"acls": [rule, {"resource": {"type": "cluster"}, "operation": "Create"}]}, "dryRun=All")
            for says, change in bad.items():
                with self.assertRaisesRegex(Rejected, says):
                    create(version, "Permission", base | {"acls": [rule | change]}, "dryRun=All")

    def test_examples_and_released_manifests_are_valid_in_both_versions(self) -> None:
        files = [*ROOT.glob("docs/examples/**/*.yaml"), *ROOT.glob("tests/released/*/manifests.yaml")]
        found = [it for file in files for it in yaml.safe_load_all(file.read_text()) if it]
        found += yaml.safe_load(yaml.safe_load((ROOT / "charts/holdfast/Chart.yaml").read_text())["annotations"]["artifacthub.io/crdsExamples"])
        ours = [it for it in found if it.get("apiVersion", "").startswith("holdfast.dev/")]
        self.assertGreater(len(ours), 50)
        for it in ours:
            for version in [ALPHA, BETA]:
                with self.subTest(manifest=it, version=version):
                    create(version, it["kind"], it["spec"], "dryRun=All")


class Sizes(unittest.TestCase):
    def test_a_client_side_apply_takes_each_crd(self) -> None:
        crds = json.loads(api.run("kubectl apply --recursive --filename=crds --output=json"))["items"]
        self.assertEqual({tuple(it["status"]["storedVersions"]) for it in crds}, {(ALPHA,)})
        size = max(len(it["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"]) for it in crds)
        print(f"the largest CRD has {size} of {256 << 10} bytes")

    def test_the_secret_of_the_release_has_room(self) -> None:
        secret = api.request("GET", "/api/v1/namespaces/system/secrets/sh.helm.release.v1.holdfast.v1")
        size = len(secret["data"]["release"]) * 3 // 4
        print(f"the release has {size} of {1 << 20} bytes")
        self.assertLess(size, 768 << 10)


def conditions(kind: str, namespace: str) -> dict[str, Any]:
    return {it["type"]: it for it in api.request("GET", f"{path(ALPHA, kind, namespace)}/it")["status"]["conditions"]}


def is_reconciled(kind: str, namespace: str) -> bool:
    found = api.request("GET", f"{path(ALPHA, kind, namespace)}/it")
    return bool(found["status"].get("observedGeneration") == found["metadata"]["generation"])


def operator(release: str, namespaces: str) -> AbstractContextManager[None]:
    env = api.environment(api.run(f"kubectl create token {release} --namespace=system").strip())
    flags = f"run --topology --watch-namespace={namespaces} --lease-namespace=system --lease-name={release}-holdfast --http-address=127.0.0.1:0"
    return running(api.folder / f"{release}.log", RUN.binaries / "holdfast-operator", *flags.split(), env=env)


def namespace_status(name: str) -> str:
    """Empty once the namespace is gone."""
    return "".join(str(it["status"]) for it in api.request("GET", f"/api/v1/namespaces?fieldSelector=metadata.name={name}")["items"])


class DeletedNamespaces(unittest.TestCase):
    def test_the_role_outlasts_the_resources_but_not_the_release(self) -> None:
        teams, release = ["team", "slow"], "holdfast-teams"
        for name in ["mq", *teams]:
            api.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        api.run(f"helm install {release} charts/holdfast --namespace=system --set=crds.enabled=false,topology.enabled=true,watchNamespaces={{mq,team,slow}}")
        env = api.environment(api.token)
        flags = f"--kubeconfig={env['KUBECONFIG']} --controllers=namespace --leader-elect=false --secure-port=0"
        self.enterContext(running(api.folder / "controllers.log", BIN / "kube-controller-manager", *flags.split(), env=env))
        # A paused cluster needs no brokers: the operator records the deletion for later.
        cluster = api.request("POST", path(ALPHA, CLUSTER, "mq"), manifest(ALPHA, CLUSTER, {"paused": True}))
        for name, finalizer in zip(teams, ["holdfast.dev/topology", "example.com/slow"], strict=True):
            user = manifest(ALPHA, "User", {"cluster": {"name": "it", "namespace": "mq"}})
            user["metadata"]["finalizers"] = [finalizer]
            api.request("POST", path(ALPHA, "User", name), user)
            api.request("PATCH", f"{path(ALPHA, 'User', name)}/it/status", {"status": {"clusterUid": cluster["metadata"]["uid"], "username": f"{name}.it"}})
            api.request("DELETE", f"/api/v1/namespaces/{name}")
        eventually("Kubernetes has deleted what it can", lambda: all("users.holdfast.dev" in namespace_status(it) for it in teams))
        api.run(f"kubectl get role,rolebinding {release} --namespace=team")

        with operator(release, "mq,team,slow"):
            eventually("the namespace goes", lambda: not namespace_status("team"))
        self.assertIn("team.it", str(api.request("GET", "/api/v1/namespaces/mq/configmaps/it-topology-deletions")["data"]))

        api.run(f"kubectl get role,rolebinding {release} --namespace=slow")
        api.run(f"helm uninstall {release} --namespace=system")
        self.assertNotIn(release, api.run("kubectl get roles,rolebindings,validatingadmissionpolicies --all-namespaces --output=name"))


class WithTheOperator(unittest.TestCase):
    """It has only the chart's permissions."""

    def test_several_namespaces_and_crds_of_the_previous_release(self) -> None:
        api.run("kubectl delete rolebinding holdfast --namespace=gone")
        api.run("kubectl delete crd topics.holdfast.dev --ignore-not-found")
        with operator("holdfast", "shop,blue,gone"):
            self.namespaces()
            self.unchanged_apply()
            self.rollback()

    def namespaces(self) -> None:
        api.run("kubectl apply --server-side --namespace=shop --filename=-", manifest(BETA, CLUSTER, {"members": 1}))
        for namespace in ["gone", "blue"]:
            api.request("POST", path(ALPHA, CLUSTER, namespace), manifest(ALPHA, CLUSTER, {"listeners": {"proxyProtocol": {"from": ["all"]}}}))
        for kind, namespace in [("Queue", "shop"), ("Vhost", "default")]:
            api.request("POST", path(BETA, kind, "blue"), manifest(BETA, kind, {"name": "a", "cluster": {"name": "it", "namespace": namespace}}))
        watched = [(CLUSTER, "shop"), (CLUSTER, "blue"), ("Queue", "blue"), ("Vhost", "blue")]
        eventually("the watched objects are reconciled", lambda: all(is_reconciled(*it) for it in watched))
        self.assertEqual(conditions(CLUSTER, "blue")["Stalled"]["reason"], "InvalidSpec")
        self.assertNotEqual(conditions("Queue", "blue")["Ready"]["reason"], "NamespaceNotWatched")
        self.assertEqual(conditions("Vhost", "blue")["Ready"]["reason"], "NamespaceNotWatched")
        self.assertFalse(is_reconciled(CLUSTER, "gone"))
        api.run("kubectl create rolebinding holdfast --namespace=gone --role=holdfast --serviceaccount=system:holdfast")
        eventually("the namespace is watched again", lambda: is_reconciled(CLUSTER, "gone"))

    def unchanged_apply(self) -> None:
        """Argo CD's diff needs its entry as it was written."""
        apply = "kubectl apply --server-side --namespace=shop --filename=- --output=json"
        for queues in [1, 2]:
            vhost = manifest(BETA, "Vhost", {"name": "a", "limits": {"queues": queues}, "cluster": {"name": "it", "namespace": "default"}})
            api.run(apply, vhost)
            eventually("the object is reconciled", lambda: is_reconciled("Vhost", "shop"))
        before = api.request("GET", f"{path(BETA, 'Vhost', 'shop')}/it")["metadata"]
        self.assertEqual([it["apiVersion"] for it in before["managedFields"] if it["manager"] == "kubectl"], [vhost["apiVersion"]])
        self.assertEqual(json.loads(api.run(apply, vhost))["metadata"]["resourceVersion"], before["resourceVersion"])

    def rollback(self) -> None:
        written = [path(ALPHA, CLUSTER, "shop"), path(ALPHA, "Queue", "blue")]
        prepare = f"{RUN.binaries}/kubectl-holdfast prepare-rollback"
        self.assertEqual([BETA in str(api.request("GET", f"{it}/it")["metadata"]) for it in written], [True, True])
        api.run(prepare)
        self.assertEqual([BETA in str(api.request("GET", f"{it}/it")["metadata"]) for it in written], [False, False])
        late = "kubectl apply --server-side --namespace=default --filename=-"
        api.run(late, manifest(BETA, CLUSTER, {"members": 1}))
        api.run('kubectl patch crd messagequeueclusters.holdfast.dev --type=json --patch=[{"op":"remove","path":"/spec/versions/1"}]')
        eventually("the status names the CRDs", lambda: "(messagequeueclusters, topics)" in str(conditions(CLUSTER, "shop").get("CRDsOutdated")))
        changed = api.run("kubectl apply --server-side --namespace=shop --filename=- --output=json", manifest(ALPHA, CLUSTER, {"paused": True}))
        self.assertEqual(json.loads(changed)["spec"]["members"], 3, "kubectl still owned the field that it has dropped")
        eventually("the status is written", lambda: is_reconciled(CLUSTER, "shop"))
        with self.assertRaisesRegex(Rejected, "invalid group/version"):
            api.run(late, manifest(ALPHA, CLUSTER, {"paused": True}))
        api.run(prepare)
        api.run(late, manifest(ALPHA, CLUSTER, {"paused": True}))
        api.run("kubectl apply --server-side --force-conflicts --recursive --filename=crds")
        eventually("the warning ends", lambda: "CRDsOutdated" not in conditions(CLUSTER, "shop"))
        api.request("POST", path(BETA, "Topic", "shop"), manifest(BETA, "Topic", {"name": "a", "cluster": {"name": "it"}}))
        eventually("the new kind is reconciled", lambda: is_reconciled("Topic", "shop"))
