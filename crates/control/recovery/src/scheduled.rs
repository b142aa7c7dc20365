//! One attempt at a scheduled backup, in a process that the supervisor starts for it.
//!
//! ```text
//!   note the attempt --> write a draft --> read it back --> folder:  rename it, delete expired files
//!                                                       --> command: run it with the draft as its input
//! ```
//!
//! The attempt holds a lock of its own, and never that of the service.

use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, fadvise};
use rustix::process::{Signal, getpid, kill_process_group};
use smr_machines::Provider;
use smr_node::clock;
use smr_os::files::{self, FileError};
use smr_plan::{BackupSchedule, BackupTarget};
use smr_records::backups::{Attempt, GoodBackup, Ledger};
use smr_records::lock::Chore;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_text::units::Kind;
use smr_text::untrusted::one_line;

use super::backup::file::{Backup, BadBackup};
use super::backup::{BackupError, Protection, Unopened, backup};

/// Bytes at the end of a command's standard error in which its last line is looked for.
const ERROR_BYTES_MAX: u64 = 512;

const WATCH_PERIOD: Duration = Duration::from_millis(500);

/// How long an attempt that is given up may take to store its result, and then again to remove its draft.
const GRACE: Duration = Duration::from_secs(5);

/// Takes a backup if one is due, and writes the result into the ledger. To give up, it kills the process
/// group that this process leads.
///
/// # Errors
/// The record cannot be read, or the ledger cannot be written.
pub async fn take(
    service: &ServiceDir,
    provider: &dyn Provider,
    read_passphrase: &dyn Fn(&Path) -> Result<String, String>,
) -> Result<(), ServiceError> {
    let Some(_lock) = service.try_lock_for(Chore::Backup)? else { return Ok(()) };
    let Some(record) = service.record()?.filter(|record| !record.stopped) else { return Ok(()) };
    let Some(schedule) = record.blueprint.backup_schedule() else { return Ok(()) };
    let mut ledger = Ledger::read(service).under(schedule);
    if let Some(killed) = ledger.attempt.take() {
        ledger.failed("its process was killed, by a shutdown or for lack of memory".to_owned(), clock());
        ledger.write(service)?;
        let _watchdog =
            Watchdog::start(service.clone(), schedule.clone(), killed.draft(service, &schedule.to));
        let _ = fs::remove_file(killed.draft(service, &schedule.to));
        return Ok(());
    }
    if ledger.due_in_ms(schedule, clock()) > 0 {
        return Ok(());
    }
    let attempt = Attempt::new(service.name(), clock(), RandomState::new().hash_one(getpid()));
    ledger.attempt = Some(attempt.clone());
    ledger.write(service)?;
    let draft = attempt.draft(service, &schedule.to);
    let watchdog = Watchdog::start(service.clone(), schedule.clone(), draft.clone());
    let job = Job { service, record: &record, schedule, attempt, draft, watchdog };
    if let Err(error) = job.run(provider, read_passphrase, &mut ledger).await {
        ledger.failed(error.to_string(), clock());
    }
    let _ = fs::remove_file(&job.draft);
    job.watchdog.spare().await;
    // Another service of this name must not inherit the files, which it would delete.
    if service.record()?.is_some_and(|current| current.service == record.service) {
        ledger.write(service)?;
    }
    Ok(())
}

/// Ends an attempt that exceeds its time limit, or whose service is stopped or has another schedule, until
/// it is dropped. A thread does that, because a write to a lost network disk blocks.
struct Watchdog {
    _alive: mpsc::Sender<()>,
    first: Arc<OnceLock<Ending>>,
}

/// What happens first to an attempt. It decides who writes the ledger.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    StoresResult,
    IsGivenUp,
}

impl Watchdog {
    /// From now on, the thread waits for [`GRACE`] before it ends the attempt, so that the stored files and
    /// the ledger agree. Never returns if the attempt is already given up.
    async fn spare(&self) {
        if *self.first.get_or_init(|| Ending::StoresResult) == Ending::IsGivenUp {
            std::future::pending::<()>().await;
        }
    }

    fn start(service: ServiceDir, schedule: BackupSchedule, draft: PathBuf) -> Watchdog {
        let ((sender, receiver), began) = (mpsc::channel(), Instant::now());
        let first = Arc::new(OnceLock::new());
        let watchdog = Watchdog { _alive: sender, first: first.clone() };
        std::thread::spawn(move || {
            let is_wanted =
                |record: Record| !record.stopped && record.blueprint.backup_schedule() == Some(&schedule);
            let is_late = || began.elapsed() > Duration::from_millis(schedule.timeout_ms);
            loop {
                if receiver.recv_timeout(WATCH_PERIOD) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
                if is_late() || service.record().is_ok_and(|record| !record.is_some_and(is_wanted)) {
                    break;
                }
            }
            let is_storing = *first.get_or_init(|| Ending::IsGivenUp) == Ending::StoresResult;
            if is_storing && receiver.recv_timeout(GRACE) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            let mut ledger = Ledger::read(&service);
            ledger.attempt = None;
            if is_late() {
                let limit = Kind::Duration.show(schedule.timeout_ms);
                ledger.failed(format!("it took longer than {limit}, the `timeout` of [backups]"), clock());
            }
            let _ = ledger.write(&service);
            let (removed, waits) = mpsc::channel();
            std::thread::spawn(move || removed.send(fs::remove_file(draft)));
            let _ = waits.recv_timeout(GRACE);
            let _ = kill_process_group(getpid(), Signal::KILL);
            std::process::exit(1);
        });
        watchdog
    }
}

struct Job<'a> {
    service: &'a ServiceDir,
    record: &'a Record,
    schedule: &'a BackupSchedule,
    attempt: Attempt,
    draft: PathBuf,
    watchdog: Watchdog,
}

impl Job<'_> {
    async fn run(
        &self,
        provider: &dyn Provider,
        read_passphrase: &dyn Fn(&Path) -> Result<String, String>,
        ledger: &mut Ledger,
    ) -> Result<(), Failed> {
        let passphrase = self.schedule.passphrase_file.as_deref().map(read_passphrase);
        let passphrase = passphrase.transpose().map_err(Failed::Passphrase)?;
        let (good, without_program) = self.write(provider, passphrase.as_deref()).await?;
        self.verify(passphrase.as_deref())?;
        // A file without the program must not displace a complete one.
        let may_expire = without_program.is_none();
        let expiring = |ledger: &Ledger| -> Vec<String> {
            ledger
                .expiring(self.schedule)
                .iter()
                .filter(|_| may_expire)
                .map(|kept| kept.file.clone())
                .collect()
        };
        match &self.schedule.to {
            BackupTarget::Folder(folder) => {
                self.watchdog.spare().await;
                self.store(folder, good, ledger, expiring)?;
            }
            BackupTarget::Command { words, dir } => {
                let expired = expiring(ledger);
                self.hand_over(words, dir, &expired)?;
                ledger.succeeded(good, &expired, self.schedule);
            }
        }
        without_program.map_or(Ok(()), |why| Err(Failed::WithoutProgram(why)))
    }

    /// Returns also why the file lacks the program, if it does.
    async fn write(
        &self,
        provider: &dyn Provider,
        passphrase: Option<&str>,
    ) -> Result<(GoodBackup, Option<String>), Failed> {
        if let BackupTarget::Folder(folder) = &self.schedule.to {
            DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(at(folder))?;
        }
        let draft = &self.draft;
        let mut file = files::nofollow().create(true).truncate(true).open(draft).map_err(at(draft))?;
        let protection = passphrase.map_or(Protection::Clear, Protection::EncryptedWithKeys);
        let made =
            backup(self.service, self.record, provider, (draft, &mut file), protection, |_| {}).await?;
        file.sync_all().map_err(at(draft))?;
        // The check should read the disk, and not the cache. Some file systems take no such advice.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
        let Attempt { file, began } = self.attempt.clone();
        Ok((GoodBackup { file, began, slot: made.slot, bytes: made.bytes }, made.without_program))
    }

    /// Reads the draft as `restore` would.
    fn verify(&self, passphrase: Option<&str>) -> Result<(), Failed> {
        let file = Unopened::new(&self.draft, File::open(&self.draft).map_err(at(&self.draft))?)?;
        let read = Backup::read(&self.draft, file.open(passphrase)?)?;
        if let Some((keys, passphrase)) = read.keys.as_ref().zip(passphrase) {
            keys.open(passphrase).map_err(BackupError::from)?;
        }
        Ok(())
    }

    /// Gives the draft its name, and then deletes the files that expire.
    fn store(
        &self,
        folder: &Path,
        good: GoodBackup,
        ledger: &mut Ledger,
        expiring: impl Fn(&Ledger) -> Vec<String>,
    ) -> Result<(), Failed> {
        fs::rename(&self.draft, folder.join(&good.file)).map_err(at(&self.draft))?;
        File::open(folder).and_then(|folder| folder.sync_all()).map_err(at(folder))?;
        // A file that was removed or replaced does not count towards `keep`, and is not deleted.
        ledger.kept.retain(|kept| match fs::symlink_metadata(folder.join(&kept.file)) {
            Ok(found) => found.is_file() && found.len() == kept.bytes,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        });
        let (mut gone, mut result) = (Vec::new(), Ok(()));
        for file in &expiring(ledger) {
            match fs::remove_file(folder.join(file)) {
                Ok(()) => gone.push(file.clone()),
                Err(error) => result = Err(Failed::NotDeleted(FileError::io(&folder.join(file), error))),
            }
        }
        ledger.succeeded(good, &gone, self.schedule);
        result
    }

    /// Runs the command. Its input is the file itself: a pipe would end early if this process were killed,
    /// and the command would store a part.
    fn hand_over(&self, words: &[String], dir: &Path, expired: &[String]) -> Result<(), Failed> {
        let draft = &self.draft;
        let mut input = File::open(draft).map_err(at(draft))?;
        fs::remove_file(draft).map_err(at(draft))?;
        let errors = files::nofollow().read(true).create_new(true).open(draft).map_err(at(draft))?;
        fs::remove_file(draft).map_err(at(draft))?;
        let program = &words[0];
        let mut command =
            Command::new(if program.contains('/') { dir.join(program) } else { program.into() });
        command.args(&words[1..]).current_dir(dir).stdout(Stdio::null());
        command.env("SMRCLOUD_BACKUP", &self.attempt.file).env("SMRCLOUD_EXPIRED", expired.join(" "));
        command.stdin(input.try_clone().map_err(at(draft))?).stderr(errors.try_clone().map_err(at(draft))?);
        let why = match command.status() {
            Err(error) => format!("does not start in {}: {error}", dir.display()),
            Ok(status) if !status.success() => format!("ended with {status}{}", last_line(errors)),
            // The command shares the position in the file.
            Ok(_) if input.read(&mut [0]).map_err(at(draft))? > 0 => {
                "did not read its standard input to the end".to_owned()
            }
            Ok(_) => return Ok(()),
        };
        Err(Failed::Command { program: program.clone(), why })
    }
}

/// The last line of a file, as an addition to a sentence.
fn last_line(mut file: File) -> String {
    let (length, mut end) = (file.metadata().map_or(0, |found| found.len()), Vec::new());
    let _ = file.seek(SeekFrom::Start(length.saturating_sub(ERROR_BYTES_MAX)));
    let _ = file.take(ERROR_BYTES_MAX).read_to_end(&mut end);
    let end = String::from_utf8_lossy(&end);
    let line = end.lines().rfind(|line| !line.trim().is_empty());
    line.map(|line| format!(" ({})", one_line(line))).unwrap_or_default()
}

fn at(path: &Path) -> impl Fn(io::Error) -> FileError {
    |error| FileError::io(path, error)
}

#[derive(Debug, thiserror::Error)]
enum Failed {
    #[error("cannot read the passphrase: {0}")]
    Passphrase(String),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("it does not read back: {0}")]
    Unreadable(#[from] BadBackup),
    #[error("the command `{program}` {why}")]
    Command { program: String, why: String },
    #[error("the backup is good, but an expired one cannot be deleted: {0}")]
    NotDeleted(FileError),
    #[error("the backup has the state but not the program, so no earlier one expires: {0}")]
    WithoutProgram(String),
    #[error(transparent)]
    File(#[from] FileError),
}
