//! Tests that take much CPU. `make test` leaves them out, and CI runs them.

mod readiness;
