//! Machines go out of service under an application, with nothing but the delivery and kubectl. No call may fail in a planned
//! removal, and the StatefulSet never has two writers.

pub mod cluster;
pub mod faults;
pub mod planned;
