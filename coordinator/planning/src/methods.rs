//! The recorded plans of all search methods.

mod tests;

macro_rules! methods {
    ($($name:ident),+) => {$(
        mod $name {
            mod examples;
            super::tests::suite!($name, examples::examples());
        }
    )+};
}

methods!(
    chain,
    embedding,
    design,
    sensitivity,
    nets,
    trials,
    joint,
    model,
    students
);
