//! Reads the input of `smrcloud import`. Memory does not grow with the number of rows.
//!
//! ```text
//!   Input -> text -+-> JSON Lines -> value -> scalar --------------------------+-> Checked, in a file
//!                  +-> records -> header -+-> the CSV of an export ------------+   without a name
//!                                         +-> dialect -> columns -> scalar ----+
//! ```
#![expect(clippy::disallowed_types, reason = "an input is larger than memory, and is read several times")]

mod bytes;
mod checked;
mod column;
mod copy_text;
mod date;
mod dialect;
mod exported;
mod header;
mod key;
mod lines;
mod mongo;
mod number;
mod options;
mod record;
mod records;
mod scalar;
mod schema;
mod sheet;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod value;

use std::fs::File;
use std::io::{self, Seek};

use smr_crypto::Digest;
use smr_state::import::Form;

use self::checked::Collector;
pub use self::checked::{Batches, Checked, PROBLEMS_MAX};
use self::header::Header;
pub use self::key::{COUNT_MAX, Numbered};
pub use self::options::{
    BytesForm, Charset, DateOrder, Decimal, Destination, Dialect, Error, Kind, Options, TimeUnit, Zone,
};
use self::schema::Schema;
use self::text::Text;

/// A file that can be read several times.
#[derive(Debug)]
pub struct Input(File);

impl Input {
    /// Copies a pipe to a temporary file.
    ///
    /// # Errors
    /// Of reading or writing.
    pub fn new(mut file: File) -> Result<Input, Error> {
        if file.metadata()?.is_file() && file.stream_position()? == 0 {
            return Ok(Input(file));
        }
        let mut copy = tempfile::tempfile().map_err(Error::Temporary)?;
        io::copy(&mut file, &mut copy)?;
        Ok(Input(copy))
    }

    /// Of its bytes.
    ///
    /// # Errors
    /// Of reading.
    pub fn digest(&self) -> Result<Digest, Error> {
        (&self.0).rewind()?;
        Ok(Digest::of_stream(&self.0)?)
    }

    /// Converts all rows. `on_rows` gets their number from time to time.
    ///
    /// # Errors
    /// The file as a whole is unreadable. The result has the problems of single rows.
    pub fn check(
        &self,
        to: &Destination,
        options: &Options,
        on_rows: &dyn Fn(u64),
    ) -> Result<Checked, Error> {
        let (schema, mut rows) = (Schema::of(&to.schema), Collector::new(to, on_rows)?);
        let text = || Text::new(&self.0, options);
        let form = if lines::begins(text()?)? {
            options.refuse_dialect()?;
            lines::read(&text, &schema, options, &mut rows)?
        } else {
            let header = Header::find(&text, &schema, options)?;
            if header.is_exported() && to.table.is_none() {
                let help = "for --via, export it as JSON Lines or with --plain; or import it with --table";
                return Err(Error::new("it is the export of a table for spreadsheets", help));
            } else if header.is_exported() && options.converts_times() {
                let help = "to convert its times, export it as JSON Lines";
                return Err(Error::new("it is the export of a table for spreadsheets", help));
            } else if header.is_exported() {
                options.refuse_columns()?;
                exported::read(header.records(text()?, options)?, &header, &mut rows)?;
                Form::Given
            } else {
                sheet::read(&text, &header, &schema, options, &mut rows)?;
                Form::Completed
            }
        };
        rows.finish(form)
    }
}
