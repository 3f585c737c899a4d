"""Runs the health check for Argo CD, as docs/examples/argo-cd-health.yaml has it, on the states that each kind can have."""

import re
import subprocess
import textwrap
from pathlib import Path

import pytest

pytestmark = [pytest.mark.ci, pytest.mark.needs("lua")]

ROOT = Path(__file__).resolve().parent.parent.parent
KEY = "resource.customizations.health.holdfast.dev_"

# The kind, its conditions as "type status reason", and the health.
CASES = [
    ("MessageQueueCluster", ["Ready True AllMembersReady", "Degraded False Healthy"], "Healthy"),
    ("MessageQueueCluster", ["Ready True AllMembersReady", "BackupHealthy False BackupFailed"], "Healthy"),
    ("MessageQueueCluster", ["Ready False RollingOut", "Degraded False Healthy"], "Progressing"),
    ("MessageQueueCluster", ["Ready False QuorumLost", "Degraded True QuorumLost", "Reconciling True QuorumLost"], "Degraded"),
    ("MessageQueueCluster", ["Ready False InvalidSpec", "Stalled True InvalidSpec"], "Degraded"),
    ("MessageQueueCluster", ["Ready False Paused", "Degraded False Healthy", "Paused True Paused"], "Healthy"),
    ("MessageQueueCluster", ["Ready True Hibernated", "Available False Hibernated"], "Healthy"),
    ("MessageQueueCluster", ["Ready False WaitingForMaintenance", "MaintenancePending True WaitingForMaintenance"], "Healthy"),
    ("MessageQueueCluster", ["Ready False WaitingForHandOver", "Reconciling True WaitingForHandOver"], "Healthy"),
    ("MessageQueueCluster", ["Ready True Standby", "Available False Standby", "Following True Following"], "Healthy"),
    ("MessageQueueCluster", ["Ready False ReadingArchive", "Following False ReadingArchive"], "Progressing"),
    ("MessageQueueCluster", ["Ready False SourceSilent", "Degraded True SourceSilent"], "Degraded"),
    ("MessageQueueCluster", ["Ready True Superseded", "Available False Superseded", "Superseded True TailArchived"], "Healthy"),
    ("MessageQueueCluster", [], "Progressing"),
    ("MessageQueueBackup", ["Ready True BackupCompleted"], "Healthy"),
    ("MessageQueueBackup", ["Ready False SnapshotsCutting", "Reconciling True SnapshotsCutting"], "Progressing"),
    ("MessageQueueBackup", ["Ready False SnapshotFailed", "Stalled True SnapshotFailed"], "Healthy"),
    ("MessageQueueBackup", ["Ready False SnapshotMissing"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready True Scheduled", "BackupHealthy Unknown Pending"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready True Scheduled", "BackupHealthy False BackupFailed"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready True Scheduled", "BackupVerified False BackupDamaged"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready True Suspended", "BackupHealthy True BackupCompleted"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready True Hibernated", "BackupHealthy False BackupFailed"], "Healthy"),
    ("MessageQueueBackupSchedule", ["Ready False ClusterMissing"], "Degraded"),
    ("MessageQueueRestore", ["Ready True Restored"], "Healthy"),
    ("MessageQueueRestore", ["Ready False RestoreRefused", "Stalled True RestoreRefused"], "Degraded"),
    ("MessageQueueRecovery", ["Ready False ApprovalNeeded", "Stalled True ApprovalNeeded"], "Degraded"),
    ("MessageQueueRecovery", ["Ready False NothingToRecover"], "Degraded"),
    ("MessageQueueRecovery", ["Ready True Recovered"], "Healthy"),
    ("Queue", ["Ready True Declared"], "Healthy"),
    ("Queue", ["Ready Unknown Pending"], "Progressing"),
    ("Queue", ["Ready False CannotChange", "Stalled True CannotChange"], "Degraded"),
    ("User", ["Dormant True Standby"], "Healthy"),
    ("Shovel", ["Ready True Declared", "LinkRunning False LinkDown"], "Healthy"),
]


def health(script: str, kind: str, conditions: list[str], observed: int = 2, metadata: str = "") -> str:
    tables = ('{{type = "{}", status = "{}", reason = "{}", message = "m"}}'.format(*it.split()) for it in conditions)
    status = f"{{observedGeneration = {observed}, conditions = {{{', '.join(tables)}}}}}"
    program = f"""obj = {{kind = "{kind}", metadata = {{generation = 2, {metadata}}}, status = {status}}}
io.write((function() {script} end)().status)"""
    return subprocess.run(["lua5.1", "-"], input=program, stdout=subprocess.PIPE, text=True, check=True).stdout


def test_the_health_of_each_state() -> None:
    page = (ROOT / "docs/examples/argo-cd-health.yaml").read_text()
    script = textwrap.dedent(page.split("&holdfast |\n")[1].split(f"  {KEY}")[0])
    kinds = {re.findall(r"^    kind: (\w+)$", crd.read_text(), re.MULTILINE)[0] for crd in ROOT.glob("crds/**/*.yaml")}
    complaints = [f"{kind} has no health check" for kind in sorted(kinds) if f"{KEY}{kind}: " not in page]
    for kind, conditions, expected in CASES:
        found = health(script, kind, conditions)
        if found != expected:
            complaints.append(f"{kind} with {conditions} is {found}, not {expected}")
        if health(script, kind, conditions, observed=1) != "Progressing":
            complaints.append(f"{kind} with {conditions} is judged by an outdated status")
    scheduled = 'labels = {["holdfast.dev/backup-schedule"] = "nightly"}'
    if health(script, "MessageQueueBackup", ["Stalled True SnapshotFailed"], metadata=scheduled) != "Healthy":
        complaints.append("an old failed backup of a schedule keeps the Application Degraded")
    if health(script, "MessageQueueBackup", ["Reconciling True SnapshotsCutting"], metadata=scheduled) != "Healthy":
        complaints.append("a running backup of a schedule keeps the Application Progressing")
    hook = 'annotations = {["argocd.argoproj.io/hook"] = "PreSync"}'
    if health(script, "MessageQueueBackup", ["Ready False Failed", "Stalled True Failed"], metadata=hook) != "Degraded":
        complaints.append("a sync goes on although the backup in its hook has failed")
    assert not complaints, "\n".join(complaints)
