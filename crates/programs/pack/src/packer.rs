//! Makes the draft of a pack from an image. `command` does that for a command.

use std::fs::File;
use std::path::{Path, PathBuf};

use smr_text::untrusted::one_line;

use crate::archive::Archive;
use crate::{Draft, Manifest, PackError, Pinned, image, rootfs};

/// Finds what belongs into the packs of one description.
pub struct Packer<'a> {
    /// The directory of the description.
    pub base: &'a Path,
    /// The directory of all services. It has secret keys, and is never packed.
    pub home: &'a Path,
    /// Files with passphrases and credentials, which are never packed either.
    pub secrets: &'a [PathBuf],
    /// The value of a variable in the shell of the user.
    pub variable: &'a (dyn Fn(&str) -> Option<String> + Sync),
    pub is_confined: bool,
}

impl Packer<'_> {
    /// `name` is that of an archive, or of an image in the engine of this machine.
    ///
    /// # Errors
    /// The image is missing or damaged, or it needs confinement.
    pub async fn image(&self, name: &str) -> Result<Draft, PackError> {
        let refused = |why: &str| PackError::ImageArchive { name: name.to_owned(), why: one_line(why) };
        let is_archive = smr_plan::description::is_image_archive(name);
        if self.is_confined {
            let archive =
                if is_archive { File::open(self.base.join(name)) } else { Ok(image::save(name).await?) };
            return archive.and_then(rootfs::draft).map_err(|error| refused(&error.to_string()));
        }
        let manifest = match image::contents(name).await {
            Err(_) if is_archive => return Err(refused("it needs `confine = true` in [application]")),
            contents => Manifest::Image(Pinned::Contents(contents?)),
        };
        Ok(Draft { manifest, files: Archive::default(), packages: Archive::default(), warnings: Vec::new() })
    }
}
