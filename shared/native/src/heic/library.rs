//! The calls to libheif, from version 1.13 on.

#![allow(unsafe_code)] // calls a C library

use crate::loading::{NAME_THE_FILE, Owned, functions};
use imgcalc_shared::format::Size;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr;
use std::sync::OnceLock;

/// Names the library's file. Without it, the library search path is used.
const VARIABLE: &str = "IMGCALC_LIBHEIF";
/// `heif_compression_HEVC`, `heif_colorspace_RGB` and `heif_channel_interleaved`.
const HEVC: c_int = 1;
const RGB: c_int = 1;
const INTERLEAVED: c_int = 10;
/// The values of `heif_chroma` for pixels of 8 bits, without alpha and with it.
const LAYOUTS: [c_int; 2] = [10, 11];
/// The values of `heif_suberror_code` for unknown colour settings. Those are the only warnings that leave all pixels intact.
const UNKNOWN_COLOURS: [c_int; 3] = [133, 134, 135];
const WARNINGS_MAX: usize = 8;
/// The first version that opens all photographs of iOS 18. Earlier ones refuse those whose depth map belongs to an HDR item.
const ADVISED: (c_int, c_int) = (1, 18);

/// `heif_error`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Outcome {
    code: c_int,
    detail: c_int,
    message: *const c_char,
}

functions! {
    init = heif_init(*mut c_void) -> Outcome;
    major = heif_get_version_number_major() -> c_int;
    minor = heif_get_version_number_minor() -> c_int;
    has_decoder = heif_have_decoder_for_format(c_int) -> c_int;
    new_context = heif_context_alloc() -> *mut c_void;
    free_context = heif_context_free(*mut c_void) -> ();
    set_threads = heif_context_set_max_decoding_threads(*mut c_void, c_int) -> ();
    parse = heif_context_read_from_memory_without_copy(*mut c_void, *const u8, usize, *const c_void) -> Outcome;
    pictures = heif_context_get_number_of_top_level_images(*mut c_void) -> c_int;
    primary = heif_context_get_primary_image_handle(*mut c_void, *mut *mut c_void) -> Outcome;
    free_handle = heif_image_handle_release(*mut c_void) -> ();
    stated_width = heif_image_handle_get_width(*mut c_void) -> c_int;
    stated_height = heif_image_handle_get_height(*mut c_void) -> c_int;
    has_alpha = heif_image_handle_has_alpha_channel(*mut c_void) -> c_int;
    bits = heif_image_handle_get_luma_bits_per_pixel(*mut c_void) -> c_int;
    profile_bytes = heif_image_handle_get_raw_color_profile_size(*mut c_void) -> usize;
    metadata_ids = heif_image_handle_get_list_of_metadata_block_IDs(*mut c_void, *const c_char, *mut u32, c_int) -> c_int;
    metadata_bytes = heif_image_handle_get_metadata_size(*mut c_void, u32) -> usize;
    metadata = heif_image_handle_get_metadata(*mut c_void, u32, *mut u8) -> Outcome;
    decode = heif_decode_image(*mut c_void, *mut *mut c_void, c_int, c_int, *const c_void) -> Outcome;
    free_image = heif_image_release(*mut c_void) -> ();
    warnings = heif_image_get_decoding_warnings(*mut c_void, c_int, *mut Outcome, c_int) -> c_int;
    width = heif_image_get_width(*mut c_void, c_int) -> c_int;
    height = heif_image_get_height(*mut c_void, c_int) -> c_int;
    plane = heif_image_get_plane_readonly(*mut c_void, c_int, *mut c_int) -> *const u8;
}

/// What a HEIC file says about its primary picture.
#[derive(Clone, Copy, Debug)]
pub struct Header {
    /// Upright.
    pub size: Size,
    pub has_alpha: bool,
    /// Whether it has more than 8 bits.
    pub is_deep: bool,
    pub has_profile: bool,
    pub has_more_pictures: bool,
}

/// A file whose headers have been read.
pub(super) struct Reader<'a> {
    library: &'a Library,
    // Fields are dropped in this order.
    handle: Owned<c_void>,
    context: Owned<c_void>,
}

impl Outcome {
    /// Must be called while the object that has given it is alive.
    fn check(self) -> Result<(), String> {
        if self.code == 0 {
            return Ok(());
        }
        // SAFETY: an error always has a text, which belongs to that object.
        let reason = unsafe { CStr::from_ptr(self.message) };
        Err(format!("libheif reports: {}", reason.to_string_lossy().trim()))
    }
}

/// With an old library, a file that cannot be opened may be intact. The advice makes [`crate::lacks_library`] true.
fn with_advice(reason: String, version: (c_int, c_int)) -> String {
    if version >= ADVISED {
        return reason;
    }
    format!(
        "{reason}. This is libheif {}.{}, and many photographs of recent iPhones need {}.{} or later; install imgcalc with the extra `heic`, \
         upgrade libheif, {NAME_THE_FILE} {VARIABLE}",
        version.0, version.1, ADVISED.0, ADVISED.1
    )
}

fn size(height: c_int, width: c_int) -> Size {
    Size {
        height: height.max(0) as u32,
        width: width.max(0) as u32,
    }
}

impl Library {
    pub(super) fn get() -> Result<&'static Library, String> {
        static LOADED: OnceLock<Result<Library, String>> = OnceLock::new();
        let load = || {
            let file = std::env::var_os(VARIABLE).unwrap_or("libheif.so.1".into());
            // SAFETY: null stands for the default settings, and the second function takes only a number.
            let is_ready = |library: &Library| unsafe {
                (library.init)(ptr::null_mut());
                (library.has_decoder)(HEVC) != 0
            };
            Library::load(&file).ok().filter(is_ready).ok_or_else(|| {
                format!(
                    "it is a HEIC file, which needs libheif 1.13 or later with a decoder for HEVC; install imgcalc with the extra `heic`, \
                     {NAME_THE_FILE} {VARIABLE}"
                )
            })
        };
        LOADED.get_or_init(load).as_ref().map_err(String::clone)
    }

    pub(super) fn open<'a>(&'a self, file: &'a [u8]) -> Result<Reader<'a>, String> {
        let mut handle = ptr::null_mut();
        // SAFETY: the context is not null, and the reader cannot outlive the file.
        unsafe {
            let context = Owned::new((self.new_context)(), self.free_context)?;
            // The callers decode several files side by side.
            (self.set_threads)(context.0, 0);
            let version = ((self.major)(), (self.minor)());
            (self.parse)(context.0, file.as_ptr(), file.len(), ptr::null())
                .check()
                .and_then(|()| (self.primary)(context.0, &mut handle).check())
                .map_err(|reason| with_advice(reason, version))?;
            Ok(Reader {
                library: self,
                handle: Owned::new(handle, self.free_handle)?,
                context,
            })
        }
    }
}

impl Reader<'_> {
    pub(super) fn header(&self) -> Header {
        let library = self.library;
        let handle = self.handle.0;
        // SAFETY: the handle and its context are alive.
        unsafe {
            Header {
                size: size((library.stated_height)(handle), (library.stated_width)(handle)),
                has_alpha: (library.has_alpha)(handle) != 0,
                is_deep: (library.bits)(handle) > 8,
                has_profile: (library.profile_bytes)(handle) > 0,
                has_more_pictures: (library.pictures)(self.context.0) > 1,
            }
        }
    }

    /// The first item of the type `Exif`.
    pub(super) fn exif_item(&self) -> Option<Vec<u8>> {
        let library = self.library;
        let handle = self.handle.0;
        let mut id = 0;
        // SAFETY: the handle is alive, one id is asked for, and `item` has the length that the library has stated.
        unsafe {
            if (library.metadata_ids)(handle, c"Exif".as_ptr(), &mut id, 1) < 1 {
                return None;
            }
            let mut item = vec![0; (library.metadata_bytes)(handle, id)];
            (library.metadata)(handle, id, item.as_mut_ptr()).check().ok()?;
            Some(item)
        }
    }

    /// The upright picture in RGB or RGBA.
    pub(super) fn pixels(&self, has_alpha: bool) -> Result<(Size, Vec<u8>), String> {
        let library = self.library;
        let mut image = ptr::null_mut();
        let mut stride = 0;
        // SAFETY: the handle is alive, `warnings` has the stated length, and the plane has `height` rows that are `stride` bytes apart.
        unsafe {
            let outcome = (library.decode)(
                self.handle.0,
                &mut image,
                RGB,
                LAYOUTS[usize::from(has_alpha)],
                ptr::null(),
            );
            outcome.check()?;
            let image = Owned::new(image, library.free_image)?;
            // A tile that is missing gives only a warning.
            let mut warnings = [outcome; WARNINGS_MAX];
            (library.warnings)(image.0, 0, warnings.as_mut_ptr(), WARNINGS_MAX as c_int);
            if warnings
                .iter()
                .any(|warning| warning.code != 0 && !UNKNOWN_COLOURS.contains(&warning.detail))
            {
                return Err(
                    "it is truncated or damaged: parts of its picture cannot be decoded; get a whole copy"
                        .into(),
                );
            }
            let size = size(
                (library.height)(image.0, INTERLEAVED),
                (library.width)(image.0, INTERLEAVED),
            );
            let plane = (library.plane)(image.0, INTERLEAVED, &mut stride);
            let row_bytes = size.width as usize * (3 + usize::from(has_alpha));
            if plane.is_null() || row_bytes == 0 || size.height == 0 || (stride.max(0) as usize) < row_bytes {
                return Err("it has no pixels".into());
            }
            let mut samples = Vec::with_capacity(size.height as usize * row_bytes);
            for row in 0..size.height as usize {
                samples.extend_from_slice(std::slice::from_raw_parts(
                    plane.add(row * stride as usize),
                    row_bytes,
                ));
            }
            Ok((size, samples))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_old_library_is_blamed_for_a_file_that_it_cannot_open() {
        let reason = "libheif reports: Too many auxiliary image references";
        for (version, is_old) in [
            ((1, 13), true),
            ((1, 17), true),
            ((1, 18), false),
            ((2, 0), false),
        ] {
            let message = with_advice(reason.into(), version);
            assert!(message.starts_with(reason));
            assert_eq!(crate::lacks_library(&message), is_old, "{message}");
            assert_eq!(message.contains("need 1.18 or later"), is_old, "{message}");
        }
    }
}
