//! One module for each command, in a folder for each group of the help. No command imports another.

pub(crate) mod inputs {
    pub(crate) mod data;
    pub(crate) mod nets;
    pub(crate) mod weights;
}
pub(crate) mod search {
    pub(crate) mod build;
    pub(crate) mod confirm;
    pub(crate) mod extend;
    pub(crate) mod find;
    pub(crate) mod plan;
    pub(crate) mod refine;
    pub(crate) mod submit;
}
pub(crate) mod answers {
    pub(crate) mod explain;
    pub(crate) mod explore;
    pub(crate) mod profile;
    pub(crate) mod report;
    pub(crate) mod web;
}
pub(crate) mod formats {
    pub(crate) mod classify;
    pub(crate) mod convert;
    pub(crate) mod decode;
    pub(crate) mod deploy;
    pub(crate) mod encode;
    pub(crate) mod host;
    pub(crate) mod predict;
}
pub(crate) mod builds {
    pub(crate) mod control;
    pub(crate) mod logs;
    pub(crate) mod ls;
    pub(crate) mod status;
}
pub(crate) mod cluster {
    pub(crate) mod certs;
    pub(crate) mod coordinator;
    pub(crate) mod peers;
    pub(crate) mod pools;
    pub(crate) mod scale;
    pub(crate) mod workers;
}
pub(crate) mod upkeep {
    pub(crate) mod df;
    pub(crate) mod doctor;
    pub(crate) mod gc;
    pub(crate) mod inspect;
    pub(crate) mod rm;
}
pub(crate) mod recovery {
    pub(crate) mod maintain;
    pub(crate) mod migrate;
    pub(crate) mod repair;
}
