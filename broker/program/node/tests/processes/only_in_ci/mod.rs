//! Recoveries, restores and other tests that take much CPU. `make test` leaves them out, and CI runs them.

mod canary;
mod cloned_disk;
mod disk_under_another_name;
mod diverged_replicas;
mod history_across_a_recovery;
mod recovery;
mod recovery_from_damage;
mod recovery_member_by_member;
mod recovery_of_a_queue;
mod recovery_while_serving;
mod released_formats;
mod replaced_journal;
mod restore;
mod restore_api;
pub mod restore_in_place;
mod restored_ttl;
