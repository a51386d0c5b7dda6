//! The programs of the pages.

mod effects_1;
mod events_1;
mod getting_started_1;
mod http_1;
mod kit_readme_1;
mod orders_1;
mod outbox_1;
mod readme_1;
mod running_locally_1;
mod steps_1;
mod streams_1;
mod testing_1;
mod testing_2;
