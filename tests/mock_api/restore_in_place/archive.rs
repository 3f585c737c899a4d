//! A restore from an archive: which store its Job reads, with what, and how it ends.

use super::*;
use crate::archive_fixture::{store, write_archive};

const RESULT: &str = r#"{"backup":"point 77","queues":1,"messages":700,"seconds":2.5,"point":77,
    "pointTime":"2026-12-24T09:41:00Z","shortSeconds":7,"queuesBehind":["//orders"],"queuesBehindCount":1}"#;

async fn writing() -> World {
    let world = World::new(json!({}));
    world.settle().await;
    write_archive(&world);
    world
}

/// Creates a restore, and returns the spec of its Job's pod.
async fn begin(world: &World, from: Value) -> Value {
    world.api.remove(RESTORE);
    world.api.collect_garbage();
    create(world, json!({ "from": from }));
    step(world).await;
    assert_eq!((status(world).phase, jobs(world).len()), (RestorePhase::Restoring, 0), "{:#?}", status(world));
    step(world).await;
    world.api.get(&world.api.below(JOBS)[0]).expect("a Job")["spec"]["template"]["spec"].take()
}

fn volume<'a>(pod: &'a Value, name: &str) -> &'a Value {
    pod["volumes"].as_array().expect("volumes").iter().find(|it| it["name"] == name).unwrap_or(&Value::Null)
}

#[tokio::test]
async fn a_repeated_job_reads_the_same_archive_and_its_result_is_recorded() {
    let world = writing().await;
    begin(&world, json!({ "archive": { "time": "2026-12-24T09:41:07Z", "allowPartial": true } })).await;
    let first = jobs(&world);
    let args = end_one(&world, 69, "holdfast-broker: object storage does not respond");
    for part in [
        "restore queue --vhost=/ --queue=orders --new-vhost=/ --new-name=orders-monday --id=uid-",
        " --archive=s3://dr/orders --work-dir=/var/lib/holdfast/data --region=eu-north-1 --credentials-path=",
        " --time=2026-12-24T09:41:07Z --allow-partial --to https://demo-0-0",
    ] {
        assert!(args.contains(part), "{part} in {args}");
    }
    step(&world).await;
    assert!(ready(&world).1.ends_with("object storage does not respond"), "{:?}", ready(&world));

    world.set_spec("archive", json!({ "store": store("s3://new") }));
    let failed = json!({ "conditions": [{ "type": "Failed", "status": "True" }] });
    world.api.change(&world.api.below(JOBS)[0], |job| job["status"] = failed);
    step(&world).await;
    assert_eq!(jobs(&world).len(), 0);
    step(&world).await;
    assert_eq!(jobs(&world), first);

    end_one(&world, 0, RESULT);
    until(&world, RestorePhase::Completed).await;
    let archive = status(&world).archive.expect("an archive");
    assert_eq!((archive.point, archive.short_seconds, status(&world).messages), (Some(77), Some(7), Some(700)));
    let said = ready(&world).1;
    let point = "700 messages, as of 2026-12-24T09:41:00Z (point 77), 7 s before the requested time";
    assert!(said.contains(point) && said.ends_with("//orders"), "{said}");
    step(&world).await;
    assert!(jobs(&world).is_empty() && !restore(&world).expect("the restore").is_kept());
}

#[tokio::test]
async fn only_the_loader_decides_how_a_job_with_a_sidecar_ends() {
    let ended = |code: i32, message: &str| json!({ "terminated": { "exitCode": code, "message": message } });
    for sidecar_before in [json!({}), ended(2, "the proxy has crashed")] {
        let world = writing().await;
        begin(&world, json!({ "archive": {} })).await;
        end_one(&world, 69, "holdfast-broker: object storage does not respond");
        let pod = format!("{PODS}{}-x", jobs(&world).pop_first().expect("a Job").0);
        world.api.change(&pod, |pod| {
            let sidecar = json!({ "name": "istio-proxy", "state": { "running": {} }, "lastState": sidecar_before });
            pod["status"]["containerStatuses"].as_array_mut().expect("a list").insert(0, sidecar);
            pod["status"]["initContainerStatuses"] = json!([{ "name": "istio-init", "state": ended(0, "done") }]);
        });
        step(&world).await;
        assert!(ready(&world).1.ends_with("object storage does not respond"), "{:?}", ready(&world));

        world.api.change(&pod, |pod| pod["status"]["containerStatuses"][1]["state"] = ended(0, RESULT));
        until(&world, RestorePhase::Completed).await;
        step(&world).await;
        assert_eq!((status(&world).messages, jobs(&world).len()), (Some(700), 0));
    }
}

#[tokio::test]
async fn the_store_and_the_keys_come_from_the_restore_its_backup_or_its_cluster() {
    let world = writing().await;
    world.set_spec("standby", json!({ "store": store("s3://former"), "encryption": { "secretName": "s3-keys" } }));
    backup(&world, &[], "Completed");
    let archived = json!({ "store": store("s3://old"), "name": "nightly-1234" });
    world.api.change(BACKUP, |backup| backup["status"]["archive"] = archived);
    let table = [
        // from, the URL, the Secret with the keys, the options of the target
        (json!({ "archive": {} }), "s3://dr/orders", Some("archive-keys"), ""),
        (json!({ "archive": { "afterFailover": true } }), "s3://former", Some("s3-keys"), "--after-failover"),
        (
            json!({ "archive": { "store": store("s3://former/"), "point": 5 } }),
            "s3://former/",
            Some("s3-keys"),
            "--point=5",
        ),
        (
            json!({ "archive": { "store": store("s3://other"), "backup": "-$(x)" } }),
            "s3://other",
            None,
            "--backup=-$$(x)",
        ),
        (json!({ "backup": { "name": "nightly" } }), "s3://old", None, "--backup=nightly-1234 --allow-partial"),
    ];
    for (from, url, keys, target) in table {
        let pod = begin(&world, from.clone()).await;
        assert_eq!(volume(&pod, "source-keys")["secret"]["secretName"].as_str(), keys, "{from}");
        let args = jobs(&world).into_values().next().expect("a Job");
        let after_store = args.split("/etc/holdfast/source-").last().and_then(|rest| rest.split_once("--to "));
        let found = after_store.and_then(|(options, _)| options.split_once(' ')).map(|(_, target)| target.trim());
        assert!(args.contains(&format!(" --archive={url} ")) && found == Some(target), "{args}");
    }
}

#[tokio::test]
async fn the_job_gets_scratch_space_and_the_members_way_to_the_store() {
    let world = writing().await;
    let aliases = json!([{ "ip": "10.1.1.1", "hostnames": ["s3"] }]);
    let user = json!({ "runAsUser": 7 });
    let template = json!({ "serviceAccountName": "irsa", "hostAliases": aliases, "securityContext": user });
    world.set_spec("pod", json!({ "spec": template }));
    let pod = begin(&world, json!({ "archive": {} })).await;
    assert_eq!((&pod["serviceAccountName"], &pod["hostAliases"]), (&json!("demo"), &aliases));
    assert_eq!((&volume(&pod, "scratch")["emptyDir"], &pod["securityContext"]["runAsUser"]), (&json!({}), &json!(7)));

    let ambient = json!({ "url": "s3://dr/orders", "region": "eu-north-1", "credentials": "Ambient" });
    let pod = begin(&world, json!({ "archive": { "store": ambient }, "scratchSize": "30Gi" })).await;
    assert_eq!(pod["serviceAccountName"], "irsa");
    let claim = &volume(&pod, "scratch")["ephemeral"]["volumeClaimTemplate"]["spec"];
    assert_eq!(claim["resources"]["requests"]["storage"], "30Gi");

    let pod = begin(&world, json!({ "archive": { "store": { "url": "file:///a", "claimName": "nfs" } } })).await;
    let mounts = pod["containers"][0]["volumeMounts"].as_array().expect("mounts");
    let written: Vec<&Value> = mounts.iter().filter(|it| it["readOnly"] != true).map(|it| &it["name"]).collect();
    assert_eq!((mounts.len(), written), (3, vec![&json!("scratch")]));

    end_one(&world, 137, "");
    let evicted = json!({ "phase": "Failed", "reason": "Evicted", "message": "The node was low on storage. " });
    let job = jobs(&world).into_keys().next().expect("a Job");
    world.api.change(&format!("{PODS}{job}-x"), |pod| pod["status"] = evicted);
    step(&world).await;
    assert!(ready(&world).1.contains("low on storage") && ready(&world).1.ends_with("from.scratchSize"));
}

#[tokio::test]
async fn a_restore_says_why_it_cannot_read_an_archive() {
    let world = writing().await;
    backup(&world, &[0], "Completed");
    let keys = json!({ "secretName": "absent" });
    let wrong = json!({ "url": "s3://dr/x", "region": "r", "secretName": "archive-keys" });
    let table = [
        // from, the reason, a part of the message, whether it has failed after a minute
        (json!({ "archive": { "afterFailover": true } }), "ArchiveMissing", "no spec.standby", true),
        (json!({ "archive": { "time": "2026-12-24 09:41" } }), "NotRestorable", "from.archive.time", true),
        (json!({ "archive": { "encryption": keys } }), "SecretMissing", "no Secret absent", false),
        (json!({ "archive": { "store": wrong } }), "SecretMissing", "has no AWS_ACCESS_KEY_ID", false),
        (json!({ "backup": { "name": "nightly" }, "scratchSize": "1Gi" }), "NotRestorable", "scratchSize", true),
    ];
    for (from, expected, part, fails) in table {
        create(&world, json!({ "from": from }));
        world.seconds.fetch_add(60, Ordering::Relaxed);
        step(&world).await;
        let (reason, message) = ready(&world);
        assert!(reason == expected && message.contains(part), "{reason}: {message}");
        assert_eq!(status(&world).phase, if fails { RestorePhase::Failed } else { RestorePhase::Pending }, "{from}");
    }
}

#[tokio::test]
async fn a_restore_from_an_archive_is_cleaned_up_however_it_fails() {
    type Fault = fn(&World);
    let table: [(Fault, &str, &str); 4] = [
        (
            |world| drop(end_one(world, 65, "it is short\n  what to do: allow that\n")),
            "NotRestorable",
            "it is short; allow that",
        ),
        (|world| drop(end_one(world, 78, TAKEN)), "RestoreRefused", "another newName"),
        (|world| drop(end_one(world, 2, "unexpected argument '--archive'")), "RestoreRefused", "too old"),
        (|world| world.seconds.store(1_900_000_000, Ordering::Relaxed), "DeadlineExceeded", "s3://dr/orders"),
    ];
    for (fault, expected, part) in table {
        let world = writing().await;
        begin(&world, json!({ "archive": {} })).await;
        fault(&world);
        let (reason, message) = cleaned_up(&world).await;
        assert!(reason == expected && message.contains(part), "{reason}: {message}");
    }
    let world = writing().await;
    begin(&world, json!({ "archive": {} })).await;
    world.api.delete(RESTORE);
    until(&world, RestorePhase::CleaningUp).await;
    assert_eq!(ready(&world).0, "RestoreDeleted");
}

#[tokio::test]
async fn a_mistyped_bucket_or_a_wrong_key_fails_once_and_names_the_field() {
    let bucket =
        "status 404 NoSuchBucket; create the bucket\n  what to do: check the bucket's URL, credentials and permissions";
    let key =
        "pages/1 cannot be decrypted\n  what to do: give all keys with which the archive was written: --keys-path";
    let file =
        "the archive cannot be opened\n  what to do: correct the URL or the options: --credentials-path, --keys-path";
    let table = [
        (json!({ "store": store("s3://typo") }), 69, bucket, "from.archive.store.url"),
        (json!({}), 65, key, "the cluster's spec.archive.encryption.secretName"),
        (json!({ "encryption": { "secretName": "s3-keys" } }), 78, file, "their Secrets in from.archive"),
    ];
    for (archive, code, words, field) in table {
        let world = writing().await;
        begin(&world, json!({ "archive": archive })).await;
        end_one(&world, code, words);
        let (_, said) = cleaned_up(&world).await;
        assert!(said.contains(field) && !said.contains("--") && !said.contains("create the bucket"), "{said}");
    }
}

#[tokio::test]
async fn the_job_gets_the_members_settings_for_meshes_and_workload_identity() {
    const EXCLUDED: &str = "traffic.sidecar.istio.io/excludeOutboundPorts";
    let world = writing().await;
    let labels = json!({ "azure.workload.identity/use": "true", "app": "orders", "sidecar.istio.io/inject": "true" });
    let annotations = json!({ EXCLUDED: "5680,5690", "vault.hashicorp.com/agent-inject": "true" });
    let file = json!({ "name": "AWS_WEB_IDENTITY_TOKEN_FILE", "value": "/token/jwt" });
    let mounts = json!([{ "name": "token", "mountPath": "/token" }, { "name": "unrelated", "mountPath": "/other" }]);
    let spec = json!({
        "containers": [{ "name": "broker", "env": [file, { "name": "unrelated" }], "volumeMounts": mounts }],
        "volumes": [{ "name": "token", "projected": {} }, { "name": "unrelated", "emptyDir": {} }],
    });
    world.set_spec("pod", json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": spec }));
    let ambient = json!({ "url": "s3://dr/orders", "region": "eu-north-1", "credentials": "Ambient" });
    let pod = begin(&world, json!({ "archive": { "store": ambient } })).await;
    let has = |list: &str, item: &Value| pod["containers"][0][list].as_array().is_some_and(|all| all.contains(item));
    assert!(has("env", &file) && has("volumeMounts", &mounts[0]) && !pod.to_string().contains("unrelated"), "{pod:#}");
    assert!(volume(&pod, "token")["projected"].is_object() && volume(&pod, "tls")["secret"].is_object());

    let job = world.api.get(&world.api.below("/apis/batch/")[0]).expect("a Job");
    let metadata = &job["spec"]["template"]["metadata"];
    assert_eq!(metadata["annotations"], json!({ EXCLUDED: "5680,5690" }));
    let keys = ["azure.workload.identity/use", "app.kubernetes.io/name", "app", "sidecar.istio.io/inject"];
    assert_eq!(keys.map(|key| metadata["labels"][key].is_string()), [true, true, false, false]);
}

#[tokio::test]
async fn the_job_gets_the_offset_gap() {
    let world = writing().await;
    create(&world, json!({ "from": { "archive": {} }, "offsetGap": 0 }));
    step(&world).await;
    step(&world).await;
    let args = jobs(&world).into_values().next().expect("a Job");
    assert!(args.contains(" --offset-gap=0 "), "{args}");
}
