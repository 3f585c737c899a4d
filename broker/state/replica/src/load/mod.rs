//! Bounds the work that a member has under way, so that it ends however much is asked (docs/decisions.md, "Overload").
//!
//! | file | holds |
//! |---|---|
//! | `window` | how much may be under way, judged by how late the ticks are |
//! | `turns` | groups that wait for a place in such a window |
//! | `crowd` | the ticks of a host with many awake groups |
//! | `waking` | wakes groups in turns after a member has died or returned |

pub(crate) mod crowd;
pub(crate) mod turns;
pub(crate) mod waking;
pub(crate) mod window;
