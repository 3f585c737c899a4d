//! Short steps for faults that the simulator has found.

use super::{
    model::SecretFault,
    search::assert_holds,
    steps::Step::{self, *},
};
use crate::fake_admission::policies::{Operations, Policy, Rule};

const REPAIRS: Step = Edit("health: {replaceMembers: true}");
const CERTIFICATE: Step = Edit("listeners: {clientTLS: {secretName: certs}}");
const UPGRADE: Step = Edit("image: 'broker:2'");
const CANARY: Step = Edit("rollout: {canary: {stableSeconds: 10}}");
const HIGH: Step = Edit("pod: {spec: {priorityClassName: high}}");
const HIGHER: Step = Edit("pod: {spec: {priorityClassName: higher}}");
const SIDECAR: Step = Edit("pod: {metadata: {labels: {sidecar.istio.io/inject: 'true'}}}");
const INBOUND_ONLY: Step =
    Edit("pod: {metadata: {annotations: {traffic.sidecar.istio.io/excludeInboundPorts: '5680,5690'}}}");
const OUTBOUND_TOO: Step =
    Edit("pod: {metadata: {annotations: {traffic.sidecar.istio.io/excludeOutboundPorts: '5680,5690'}}}");

macro_rules! regressions {
    ($($(#[$attribute:meta])* $name:ident: $steps:expr;)*) => {
        $(#[test]
        $(#[$attribute])*
        fn $name() {
            assert_holds(&$steps);
        })*
    };
}

regressions! {
    a_healthy_cluster_is_upgraded_scaled_and_repaired:
        [Settle, UPGRADE, Settle, Edit("members: 4"), Settle, DeleteNode(0), Settle];

    // Invariant 1.
    no_member_of_a_queues_quorum_restarts_while_the_metadata_has_none:
        [REPAIRS, Settle, Replace(2), Run(4), UPGRADE, StopZone(3), Settle];

    // Invariant 2.
    an_infeasible_resize_does_not_become_a_restart:
        [Edit("members: 1"), Settle, Edit("resources: {requests: {memory: 32Gi}, limits: {memory: 32Gi}}"), Settle];
    a_deferred_resize_does_not_become_a_restart:
        [Edit("members: 1"), Settle, FillNode(0), Edit("resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"), Settle];
    no_pod_is_stopped_for_memory_that_a_quota_forbids:
        [Edit("members: 1"), Settle, Quota("limits.memory", 150), Edit("resources: {limits: {memory: 1Gi}}"), Settle];
    no_pod_is_stopped_while_a_quota_demands_a_limit_that_it_lacks: [Settle, Quota("limits.cpu", 100), UPGRADE, Settle];
    no_pod_is_stopped_while_a_webhook_for_pods_is_down: [Settle, WebhookDown("pods"), UPGRADE, Settle];
    no_pod_is_stopped_whose_volume_is_on_a_cordoned_node: [Settle, Cordon(1), UPGRADE, Settle];
    no_pod_is_stopped_for_a_selector_that_matches_no_node: [Settle, Edit("pod: {spec: {nodeSelector: {pool: absent}}}")];
    no_pod_is_stopped_for_more_memory_than_its_node_has:
        [Settle, Edit("resources: {requests: {memory: 32Gi}, limits: {memory: 32Gi}}")];
    no_pod_is_restarted_into_a_key_that_it_cannot_load:
        [CERTIFICATE, Settle, BreakSecret(SecretFault::UnsupportedKey), Restart, Settle];

    // Invariant 3.
    a_resize_that_raises_an_alarm_stops_at_the_first_member:
        [Settle, Edit("resources: {requests: {memory: 144Mi}, limits: {memory: 144Mi}}")];
    a_disk_limit_waits_for_the_larger_volume:
        [Settle, ForbidExpansion, Edit("storage: {size: 20Gi}, limits: {diskFreeLimit: 12Gi}"), Settle];

    // Invariant 4.
    a_bad_image_does_not_keep_a_lost_member_from_being_replaced:
        [REPAIRS, Settle, DeleteNode(0), Run(3), Edit("image: 'broker:absent'"), Settle];
    a_lost_member_and_its_lost_successor_are_both_replaced:
        [REPAIRS, Settle, Replace(2), Run(4), StopZone(3), Settle];
    two_lost_members_of_four_are_replaced_if_the_others_have_quorum:
        [REPAIRS, Edit("members: 4"), Settle, DeleteNode(3), DeleteNode(1), Settle];
    a_cordon_holds_back_no_repair: [REPAIRS, Settle, DeleteNode(1), Cordon(2), Settle];
    a_repair_goes_before_a_replacement_that_waits_for_a_node:
        [REPAIRS, Settle, FillZone(1), Replace(1), Settle, BreakDisk(0), Settle];
    a_claim_that_cannot_be_deleted_holds_back_no_repair:
        [REPAIRS, Edit("storage: {deletionPolicy: Delete}"), Settle, HoldClaims, Replace(1), Settle, BreakDisk(0), Settle];

    // Invariant 5.
    a_revert_that_cannot_roll_out_does_not_count_as_applied:
        [CERTIFICATE, Settle, UPGRADE, Run(3), Revert, BreakSecret(SecretFault::Deleted), Settle];
    a_change_that_stalls_before_the_first_ready_does_not_count_as_applied:
        [CERTIFICATE, Run(3), UPGRADE, BreakSecret(SecretFault::Deleted), Settle];
    a_cordon_holds_back_no_requested_replacement: [Settle, Cordon(0), Replace(1), Settle];
    a_replacement_that_a_missing_secret_holds_back_ends_ready:
        [CERTIFICATE, Settle, Replace(1), BreakSecret(SecretFault::Deleted), Settle];
    an_expired_certificate_is_reported: [CERTIFICATE, BreakSecret(SecretFault::Expired), Settle];
    new_members_say_nothing_of_the_quorum_of_one_that_cannot_be_reached:
        [Edit("members: 1"), Settle, SIDECAR, Settle, Edit("members: 3"), Settle];
    another_problem_does_not_hide_an_unusable_certificate: [
        CERTIFICATE,
        Settle,
        Edit("pod: {spec: {volumes: [{name: extra, secret: {secretName: absent}}]}}"),
        BreakSecret(SecretFault::UnsupportedKey),
        Settle,
    ];
    availability_is_unknown_if_the_operator_is_cut_off_right_after_the_bootstrap: [Run(3), BlockOperator, Settle];
    an_operator_that_is_blocked_reports_no_lost_quorum: [Settle, BlockOperator, Settle];

    // Invariants 6 and 7.
    the_member_that_restores_quorum_goes_before_one_without_a_node:
        [HIGH, Settle, DeleteNode(0), DeletePriorityClass, DeletePod(1), Settle, HIGHER, Settle];
    a_member_that_fails_its_preflight_passes_its_turn_to_one_that_is_down: [
        HIGH,
        Edit("storage: {storageClassName: zonal}"),
        Settle,
        DeletePriorityClass,
        DeletePod(1),
        FillZone(0),
        Run(4),
        Edit("pod: {spec: {priorityClassName: higher}}, resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"),
        Settle,
    ];
    a_revert_reaches_its_member_while_another_crashes_for_its_own_reason:
        [Settle, Edit("image: 'broker:crashing'"), Settle, CrashLoop(0), CrashLoop(2), Run(1), Revert, Settle];
    more_and_smaller_members_fit_their_quota_without_a_restart: [
        Edit("resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"),
        Settle,
        Quota("limits.memory", 100),
        Edit("members: 5, resources: {requests: {memory: 600Mi}, limits: {memory: 600Mi}}"),
        Settle,
        AssertNoRestart,
    ];
    more_and_smaller_members_with_another_image_fit_their_quota: [
        CANARY,
        Settle,
        Quota("limits.memory", 100),
        Edit("members: 5, image: 'broker:2', resources: {requests: {memory: 256Mi}, limits: {memory: 256Mi}}"),
        Settle,
    ];
    resized_pods_stay_when_another_must_restart:
        [Settle, FillNode(2), Edit("resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"), Settle];
    members_move_to_another_node_pool_by_replacement: [
        Settle,
        Edit("pod: {spec: {nodeSelector: {pool: new}}}"),
        Settle,
        Replace(0),
        Settle,
        Replace(0),
        Settle,
        Replace(0),
        Settle,
        AssertNoRestart,
        AssertReady,
    ];
    a_pod_whose_resize_has_timed_out_but_worked_stays:
        [Settle, Hang(1), Edit("resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"), Run(20), EndFaults, Settle];
    a_harmful_resize_is_undone_while_its_correction_waits_for_the_window: [
        Edit("maintenance: {windows: [{schedule: '0 3 29 2 *', duration: 1m}]}"),
        Settle,
        Edit("resources: {requests: {memory: 144Mi}, limits: {memory: 144Mi}}"),
        Settle,
        Edit("resources: {limits: {memory: null}}"),
        Settle,
    ];
    an_update_that_adds_memory_passes_the_alarm: [
        CANARY,
        Edit("resources: {requests: {memory: 144Mi}, limits: {memory: 144Mi}}"),
        Settle,
        Edit("resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}"),
        Settle,
    ];
    an_update_that_adds_disk_space_passes_the_alarm: [
        CANARY,
        Settle,
        FillDisk(1),
        Edit("image: 'broker:2', storage: {storageClassName: zonal, size: 20Gi}"),
        Settle,
    ];
    pods_are_not_refreshed_while_their_settings_cannot_be_written:
        [Settle, WebhookDown("configmaps"), Edit("image: 'broker:3', logLevel: debug"), Settle];
    a_new_cluster_does_not_wait_for_the_claim_of_a_former_member:
        [Edit("storage: {storageClassName: absent}"), Run(1), HoldClaims];
    a_new_cluster_in_a_strict_mesh_forms_with_the_annotations: [InjectSidecars, Settle, INBOUND_ONLY, OUTBOUND_TOO, Settle];
    a_member_that_the_mesh_cuts_off_gets_the_annotations_before_the_window: [
        Edit("maintenance: {windows: [{schedule: '0 3 29 2 *', duration: 1m}]}"),
        Settle,
        INBOUND_ONLY,
        OUTBOUND_TOO,
        InjectSidecars,
        Settle,
        DeletePod(1),
        Settle,
    ];
    a_demotion_that_lacks_its_claim_holds_back_no_repair: [
        REPAIRS,
        Settle,
        Edit("standby: {store: {url: 'file:///archive', claimName: absent}}, demote: {fencingRecord: 7-1800000000000}"),
        DeleteNode(0),
        Settle,
    ];
    a_claim_with_the_name_of_a_deleted_one_is_marked: [
        Edit("storage: {deletionPolicy: Delete}"),
        Settle,
        Replace(2),
        Run(4),
        KillOperator(1),
        StopNode(3),
        Run(3),
        BreakDisk(3),
        Settle,
    ];
    a_new_cluster_whose_claims_cannot_be_marked_comes_to_rest: [Run(1), WebhookDown("persistentvolumeclaims"), Settle];
    a_new_cluster_that_its_sidecars_cut_off_heals_with_a_revert: [SIDECAR];
    a_new_cluster_that_never_gets_a_quorum_is_stalled: [SIDECAR, INBOUND_ONLY];
    a_revert_reaches_a_member_that_its_sidecar_cuts_off: [Settle, SIDECAR];
    a_revert_reaches_a_member_that_its_sidecar_keeps_behind: [Settle, SIDECAR, INBOUND_ONLY];
    a_revert_reaches_a_successor_that_runs_but_cannot_join:
        [REPAIRS, Settle, SIDECAR, INBOUND_ONLY, BreakDisk(0), StopZone(1), Settle];
    a_revert_reaches_a_member_that_is_cut_off_while_another_is_lost: [Settle, SIDECAR, Run(2), DeleteNode(0)];
    a_revert_reaches_a_ready_member_that_is_cut_off_while_another_is_lost:
        [Settle, SIDECAR, INBOUND_ONLY, Run(2), BreakDisk(2)];
    a_revert_reaches_two_members_that_hear_the_others_but_are_not_heard: [Edit("members: 5"), SIDECAR, INBOUND_ONLY, Settle];
    a_zone_without_nodes_is_named_before_a_repair_needs_it:
        [Settle, Edit("placement: {zones: [zone-9]}"), Settle, BreakDisk(0), Settle];
    a_canary_does_not_hold_back_the_fix_of_a_cluster_that_never_formed: [
        Edit("rollout: {canary: {stableSeconds: 10}}"),
        Edit("pod: {metadata: {labels: {sidecar.istio.io/inject: 'true'}, annotations: {traffic.sidecar.istio.io/excludeInboundPorts: '5680,5690'}}}"),
        Run(1),
        Revert,
    ];
    a_canary_does_not_hold_back_the_fix_of_a_member_that_loses_its_pod_during_the_update: [
        CANARY,
        Settle,
        Hang(0),
        AddPolicy(Policy::new("pods", Operations::Create, Rule::ForbidImageTag("1"))),
        DeletePod(2),
        UPGRADE,
        Settle,
        DeletePod(1),
        Settle,
    ];
    a_canary_does_not_hold_back_the_fix_of_a_failed_update_while_another_member_crashes:
        [CANARY, Settle, Edit("image: 'broker:absent'"), Run(4), BreakDisk(0), UPGRADE, Settle];
    a_revert_reaches_the_successor_of_a_lost_member:
        [Settle, DeleteNode(0), Edit("pod: {spec: {nodeSelector: {pool: absent}}}")];
}
