//! Copies the state of the API server and of the brokers at each call of an operator.

use super::{
    super::call_observer::{CallObserver, Moment, ObservedBrokers},
    *,
};

/// The state that an operator leaves if it is killed at this moment.
pub struct CrashPoint {
    pub moment: String,
    pub world: World,
}

/// Watches the calls of one operator.
pub struct Watch {
    api: FakeApi,
    brokers: Arc<FakeBrokers>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    calls: usize,
    /// The state at the last call.
    state: Option<State>,
    copies: Vec<(String, FakeApi, FakeBrokers)>,
}

/// A value that differs after every change of an object, and after every request that changes the brokers.
pub type State = ((u64, usize), usize);

pub fn state(api: &FakeApi, brokers: &FakeBrokers) -> State {
    (api.version(), brokers.calls().len())
}

impl World {
    /// A copy of the world. It must get an operator of its own, because it still has that of the original.
    pub fn copy(&self) -> Self {
        self.with(self.api.copy(), (*self.brokers).clone())
    }

    fn with(&self, api: FakeApi, brokers: FakeBrokers) -> Self {
        Self {
            api,
            brokers: Arc::new(brokers),
            ctx: self.ctx.clone(),
            seconds: Arc::new(AtomicI64::new(self.seconds.load(Ordering::Relaxed))),
            disks: Mutex::new(*self.disks.lock().expect("disks")),
        }
    }
}

impl Watch {
    /// Starts a new operator, which remembers nothing, and watches it.
    pub fn start_operator(world: &mut World) -> Arc<Self> {
        let watch = Arc::new(Self { api: world.api.clone(), brokers: world.brokers.clone(), seen: Mutex::default() });
        let eyes = watch.clone();
        let observer: CallObserver = Arc::new(move |call, moment| eyes.see(call, moment));
        let brokers = ObservedBrokers { brokers: world.brokers.clone(), observer: observer.clone(), timeout: None };
        world.ctx = operator(world.api.client(observer), Arc::new(brokers), world.seconds.clone());
        watch
    }

    /// The states that the operator would have left if it had been killed before or after one of its requests. Covers
    /// the requests since `cuts` was last called. A request that changed nothing adds no state.
    pub fn crash_points(&self, world: &World) -> Vec<CrashPoint> {
        let copies = std::mem::take(&mut self.seen.lock().expect("no test panics while it holds this").copies);
        let cut = |(moment, api, brokers)| CrashPoint { moment, world: world.with(api, brokers) };
        copies.into_iter().map(cut).collect()
    }

    fn see(&self, call: &str, moment: Moment) {
        let mut seen = self.seen.lock().expect("no test panics while it holds this");
        seen.calls += usize::from(moment == Moment::Sent);
        let state = Some(state(&self.api, &self.brokers));
        if seen.state != state {
            seen.state = state;
            let moment = if moment == Moment::Sent { "before" } else { "after" };
            let moment = format!("killed {moment} call {}, {call}", seen.calls);
            seen.copies.push((moment, self.api.copy(), (*self.brokers).clone()));
        }
    }
}
