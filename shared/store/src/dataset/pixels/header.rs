//! The header of a pixel object: everything before its pages.

use super::{Image, page};
use imgcalc_codec::sealed::{BadBytes, Fields, Magic, checksum, seal};
use imgcalc_shared::format::Size;
use rayon::prelude::*;
use std::ops::Range;

pub const MAGIC: Magic = Magic {
    name: "imgcalc-pixels",
    version: 1,
};

const FIXED_BYTES: usize = Magic::BYTES + 20;
const PAGE_BYTES: usize = 12;
const CHECKSUM_BYTES: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub images: u32,
    /// The same for all images.
    pub size: Size,
    /// 1 or 3.
    pub channels: u16,
    pub page_images: u32,
    pages: Vec<Page>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Page {
    bytes: u32,
    checksum: u64,
}

impl Header {
    pub(super) fn of(size: Size, channels: u16, images: u32, page_images: u32, pages: &[Vec<u8>]) -> Header {
        let pages = pages.iter().map(|page| Page {
            bytes: page.len() as u32,
            checksum: checksum(page),
        });
        Header {
            images,
            size,
            channels,
            page_images,
            pages: pages.collect(),
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_bytes();
        let (height, width, channels) = (self.size.height, self.size.width, self.channels.into());
        for number in [self.images, height, width, channels, self.page_images] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        for page in &self.pages {
            bytes.extend_from_slice(&page.bytes.to_le_bytes());
            bytes.extend_from_slice(&page.checksum.to_le_bytes());
        }
        seal(&mut bytes);
        bytes
    }

    /// Length of the header of an object with this many images, in bytes.
    pub(super) fn bytes(images: u32, page_images: u32) -> u64 {
        let pages = u64::from(images.div_ceil(page_images.max(1)));
        (FIXED_BYTES + CHECKSUM_BYTES) as u64 + pages * PAGE_BYTES as u64
    }

    /// Reads the header of a whole object. Pages are checked when they are unpacked.
    pub fn read(object: &[u8]) -> Result<Header, BadBytes> {
        Header::read_start(object, object.len() as u64)
    }

    /// Reads the header from the start of an object, and checks that it matches `length`, the length of the whole object.
    pub(super) fn read_start(start: &[u8], length: u64) -> Result<Header, BadBytes> {
        // The version is left to the checksum, if the header is long enough to have one.
        let short = MAGIC.check(&mut Fields(start)).err().unwrap_or(BadBytes::Length);
        let mut fields = Fields(start.get(Magic::BYTES..FIXED_BYTES).ok_or(short)?);
        let (images, height, width) = (fields.u32()?, fields.u32()?, fields.u32()?);
        let (channels, page_images) = (fields.u32()? as u16, fields.u32()?);
        let count = images.div_ceil(page_images.max(1));
        let end = Header::bytes(images, page_images);
        // This verifies the checksum: only now are these numbers known to be right.
        let mut table = MAGIC.open(start.get(..end as usize).ok_or(short)?)?;
        table.bytes(FIXED_BYTES - Magic::BYTES)?;
        let page = |_| {
            let (bytes, checksum) = (table.u32()?, table.u64()?);
            Ok(Page { bytes, checksum })
        };
        let pages: Vec<Page> = (0..count).map(page).collect::<Result<_, BadBytes>>()?;
        if end + pages.iter().map(|page| u64::from(page.bytes)).sum::<u64>() != length {
            return Err(BadBytes::Length);
        }
        Ok(Header {
            images,
            size: Size { height, width },
            channels,
            page_images,
            pages,
        })
    }

    /// Verifies a page's checksum and unpacks its images that are in the range. `stored` holds the bytes of the page.
    pub(super) fn unpack(
        &self,
        stored: &[u8],
        page: u32,
        images: &Range<u32>,
    ) -> Result<Vec<Vec<u8>>, String> {
        let samples = |image: Image| match image.picture(self.size, self.channels) {
            Ok(picture) => Ok(picture.samples),
            Err(why) => Err(format!("page {page}: a file in it cannot be decoded: {why}")),
        };
        self.stored_images(stored, page, images)?
            .into_par_iter()
            .map(samples)
            .collect()
    }

    /// Like [`Header::unpack`], but leaves files as they are.
    pub(super) fn stored_images(
        &self,
        stored: &[u8],
        page: u32,
        images: &Range<u32>,
    ) -> Result<Vec<Image>, String> {
        if checksum(stored) != self.pages[page as usize].checksum {
            return Err(format!("the checksum of page {page} does not match"));
        }
        let first = page * self.page_images;
        let end = self.images.min(first + self.page_images);
        let wanted = images.start.max(first) - first..images.end.min(end) - first;
        let (count, wanted) = ((end - first) as usize, wanted.start as usize..wanted.end as usize);
        page::read(stored, self.size, self.channels, count, wanted)
            .map_err(|why| format!("page {page}: {why}"))
    }

    /// Where a page is in the object.
    pub(super) fn page(&self, page: u32) -> Range<u64> {
        let (before, rest) = self.pages.split_at(page as usize);
        let before = before.iter().map(|page| u64::from(page.bytes)).sum::<u64>();
        let start = Header::bytes(self.images, self.page_images) + before;
        start..start + u64::from(rest[0].bytes)
    }
}
