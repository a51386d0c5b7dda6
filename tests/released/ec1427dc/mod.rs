//! Commit ec1427dc: the programs that are new since 4bd8b596. It writes stored format 3.

mod order_lines;
mod parked_change;
