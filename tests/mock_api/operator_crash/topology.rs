//! Kills operators while topology resources of all kinds are declared and deleted.

use super::{
    super::topology::{Site, application, reconciler},
    *,
};

impl Site {
    /// A copy, with a new operator.
    pub fn restarted(&self) -> Self {
        Self::left_in(self.copy())
    }

    fn left_in(mut world: World) -> Self {
        world.ctx = operator(world.api.client(Arc::new(|_, _| ())), world.brokers.clone(), world.seconds.clone());
        Self { world, reconciler: reconciler() }
    }

    /// Makes a pass, and returns what it would have left if it had been killed at each call.
    async fn cuts(&mut self) -> Vec<(String, Self)> {
        let watch = Watch::start_operator(&mut self.world);
        self.follow().await;
        watch
            .crash_points(self)
            .into_iter()
            .map(|CrashPoint { moment, world }| (moment, Self::left_in(world)))
            .collect()
    }

    fn paths(&self) -> Vec<String> {
        self.brokers.broker_objects().into_keys().filter(|path| !path.contains("holdfast-topology")).collect()
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn declarations_of_topology_are_continued_and_leave_nothing_without_an_object() {
    let mut site = Site::new().await;
    application().into_iter().for_each(|(object, spec)| site.apply(object, spec));
    let cuts = site.cuts().await;
    assert!(cuts.len() > 4 * 12);
    for (moment, left) in cuts {
        let deleted = left.restarted();
        let first_password = left.secret("shop", "app-user-credentials", "password");
        left.follow().await;
        assert_eq!(left.paths(), site.paths(), "{moment}");
        application().iter().for_each(|(object, _)| left.expect(object, "Ready", ""));
        let password = left.secret("shop", "app-user-credentials", "password").expect("a password");
        assert!(left.has_password("shop.app", &password) && first_password.is_none_or(|it| it == password), "{moment}");

        // The objects are deleted before the next operator starts. The virtual host stays, or it would take all along.
        application()[..11].iter().for_each(|(object, _)| deleted.delete(object));
        deleted.follow().await;
        assert_eq!((deleted.objects().len(), deleted.paths()), (1, left_by_deletions(&[])), "{moment}");
    }
}

fn left_by_deletions(kept: &[&str]) -> Vec<String> {
    kept.iter().chain(&["vhost-limits/v", "vhosts/%2F", "vhosts/v"]).map(|path| path.to_string()).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn deletions_of_topology_are_continued_and_keep_messages() {
    let mut site = Site::with_application().await;
    site.set_broker_object("queues/v/q", "messages", json!(1));
    application().iter().for_each(|(object, _)| site.delete(object));
    for (moment, left) in site.cuts().await {
        left.follow().await;
        assert_eq!((left.objects().len(), left.paths()), (0, left_by_deletions(&["queues/v/q"])), "{moment}");
    }
}
