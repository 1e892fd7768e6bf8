//! Lists a store one request at a time, for more objects than fit in memory.

use super::Base;
use super::object_version::ObjectVersion;
use imgcalc_shared::location::Cloud;
use imgcalc_shared::task::Failure;
use object_store::ObjectMeta;
use object_store::list::PaginatedListOptions;
use std::collections::BTreeSet;

/// Which objects to list. Some stores ignore `after` and `objects_max`.
#[derive(Clone, Copy, Debug, Default)]
pub struct PageRequest<'a> {
    /// What their keys start with.
    pub prefix: &'a str,
    /// A text that their keys are greater than.
    pub after: Option<&'a str>,
    /// [`Page::next`] of the page before.
    pub token: Option<&'a str>,
    /// By default, the store decides. Most give 1,000.
    pub objects_max: Option<usize>,
}

/// One response to a listing.
#[derive(Debug)]
pub struct Page {
    /// Keys and versions in the order of the store. The key of an object that stands for a folder lacks its final slash.
    pub objects: Vec<(String, ObjectVersion)>,
    /// `None` for the last page.
    pub next: Option<String>,
}

impl Base {
    /// Disk and memory give all objects with the prefix in one page. So does a directory bucket, unless the prefix is a folder.
    pub fn list_page(&self, request: PageRequest<'_>) -> Result<Page, Failure> {
        let (folder, name) = request.prefix.rsplit_once('/').unwrap_or(("", request.prefix));
        let remote = self.inner.remote.as_ref();
        let Some(remote) = remote.filter(|remote| name.is_empty() || !remote.is_directory_bucket) else {
            let mut objects = self.list_versions(folder)?;
            objects.retain(|(key, _)| key.starts_with(request.prefix));
            return Ok(Page { objects, next: None });
        };
        let in_bucket = |key: &str| format!("{}{key}", remote.prefix);
        let prefix = Some(in_bucket(request.prefix)).filter(|prefix| !prefix.is_empty());
        let options = PaginatedListOptions {
            offset: request
                .after
                .filter(|after| !after.is_empty() && request.token.is_none() && !remote.is_directory_bucket)
                .map(in_bucket),
            page_token: request.token.map(String::from),
            max_keys: request.objects_max,
            ..PaginatedListOptions::default()
        };
        let list = async || {
            self.inner.meter.request();
            remote
                .lister
                .list_paginated(prefix.as_deref(), options.clone())
                .await
        };
        let page = self
            .wait(list)
            .map_err(|error| self.failed("list", request.prefix, error))?;
        let object = |meta: ObjectMeta| {
            let key = meta.location.as_ref().strip_prefix(&remote.prefix)?.to_string();
            Some((key, self.listed_version(meta)))
        };
        Ok(Page {
            objects: page.result.objects.into_iter().filter_map(object).collect(),
            next: page.page_token.filter(|token| !token.is_empty()),
        })
    }

    /// The names of the top folders that begin with a dot.
    pub fn list_hidden_folders(&self) -> Result<BTreeSet<String>, Failure> {
        let mut folders = BTreeSet::new();
        let Some(remote) = &self.inner.remote else {
            let keys = self.list_versions("")?.into_iter();
            folders.extend(keys.filter_map(|(key, _)| Some(key.split_once('/')?.0.to_string())));
            folders.retain(|name| name.starts_with('.'));
            return Ok(folders);
        };
        // A directory bucket takes only a whole folder as the prefix.
        let prefix = format!(
            "{}{}",
            remote.prefix,
            if remote.is_directory_bucket { "" } else { "." }
        );
        let mut options = PaginatedListOptions {
            delimiter: Some("/".into()),
            ..PaginatedListOptions::default()
        };
        loop {
            let list = async || {
                self.inner.meter.request();
                remote
                    .lister
                    .list_paginated(
                        Some(&*prefix).filter(|prefix| !prefix.is_empty()),
                        options.clone(),
                    )
                    .await
            };
            let page = self.wait(list).map_err(|error| self.failed("list", ".", error))?;
            let names = page
                .result
                .common_prefixes
                .iter()
                .filter_map(|folder| folder.filename());
            folders.extend(names.filter(|name| name.starts_with('.')).map(String::from));
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(folders);
            }
        }
    }

    pub(super) fn listed_version(&self, meta: ObjectMeta) -> ObjectVersion {
        // Azure quotes a tag in the response to a read, but not in a listing. The two must be equal.
        let quoted = |tag: String| match self.cloud() {
            Some(Cloud::Azure) if !tag.starts_with('"') => format!("\"{tag}\""),
            _ => tag,
        };
        ObjectVersion {
            length: meta.size,
            tag: meta.e_tag.map(quoted),
        }
    }
}
