//! Small disks: one that is soon full, one that loses writes, one that loses its power, and one that hangs. Only root can
//! make them, so the tests that need them are marked `#[ignore]`. `.ci/ignored-tests` runs them.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::ioctl::{Opcode, Setter, ioctl, opcode};
use tempfile::TempDir;

const MIB: usize = 1 << 20;
/// The size of the ext4, and of the memory under it.
const EXT4_MIB: usize = 64;
const MEMORY_MIB: usize = 80;
/// The memory under the disk that can hang.
const HANGING_MIB: usize = 300;

/// A mount that ends when it is dropped, which must be after the broker that uses it.
struct Mount(PathBuf);

impl Mount {
    fn tmpfs(size: usize, at: &Path) -> Mount {
        fs::create_dir_all(at).unwrap();
        let size = format!("size={size}");
        run("mount", &["-t", "tmpfs", "-o", &size, "tmpfs"], at).unwrap();
        Mount(at.to_owned())
    }

    fn device(device: &str, at: &Path) -> Mount {
        fs::create_dir_all(at).unwrap();
        run("mount", &[device], at).unwrap();
        Mount(at.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Lazily if a process still uses it.
        let unmounted = run("umount", &[], &self.0).or_else(|_| run("umount", &["-l"], &self.0));
        if let Err(error) = unmounted {
            eprintln!("still mounted: {error}");
        }
    }
}

/// A file as a block device, until it is dropped.
struct LoopDevice(String);

impl LoopDevice {
    fn on(image: &Path) -> LoopDevice {
        let device = run("losetup", &["--find", "--show"], image).unwrap();
        LoopDevice(device.trim().to_owned())
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        if let Err(error) = run("losetup", &["--detach"], Path::new(&self.0)) {
            eprintln!("still attached: {error}");
        }
    }
}

/// Runs a command whose last argument is a path, and returns its output.
fn run(command: &str, arguments: &[&str], path: &Path) -> Result<String, String> {
    let output = Command::new(command).args(arguments).arg(path).output();
    let output = output.map_err(|error| format!("{command}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!(
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        )),
    }
}

/// Writes to a file until the disk is full.
fn fill(path: &Path) {
    let mut ballast = File::create(path).unwrap();
    for piece in [MIB, 4 << 10] {
        while ballast.write_all(&vec![1; piece]).is_ok() {}
    }
}

/// A disk of a few MiB.
pub struct SmallDisk {
    mount: Mount,
    size: usize,
    _dir: TempDir,
}

impl SmallDisk {
    pub fn mount(size: usize) -> SmallDisk {
        let dir = tempfile::tempdir().unwrap();
        let mount = Mount::tmpfs(size, dir.path());
        SmallDisk {
            mount,
            size,
            _dir: dir,
        }
    }

    /// Mounts the disk at a path, with a copy of what is there. Nothing may use the path meanwhile.
    pub fn in_place_of(path: &Path, size: usize) -> SmallDisk {
        let dir = tempfile::tempdir().unwrap();
        let copy = dir.path().join("copy");
        let copied = |from: &Path, to: &Path| {
            let from = from.join(".");
            run("cp", &["-a", from.to_str().unwrap()], to).unwrap();
        };
        fs::create_dir(&copy).unwrap();
        copied(path, &copy);
        let mount = Mount::tmpfs(size, path);
        copied(&copy, path);
        SmallDisk {
            mount,
            size,
            _dir: dir,
        }
    }

    pub fn path(&self) -> &Path {
        &self.mount.0
    }

    /// Takes all the space that is left.
    pub fn fill(&self) {
        fill(&self.path().join("ballast"));
    }

    /// Makes it four times as large.
    pub fn grow(&self) {
        let options = format!("remount,size={}", 4 * self.size);
        run("mount", &["-o", &options], self.path()).unwrap();
    }
}

/// An ext4 with free space, on a device that can lose what is written to it: a file in memory that is full.
pub struct FailingDisk {
    mount: Option<Mount>,
    device: LoopDevice,
    memory: Mount,
    _dir: TempDir,
}

impl FailingDisk {
    pub fn mount() -> FailingDisk {
        let dir = tempfile::tempdir().unwrap();
        let memory = Mount::tmpfs(MEMORY_MIB * MIB, &dir.path().join("memory"));
        let image = memory.0.join("image");
        fs::write(&image, vec![0; EXT4_MIB * MIB]).unwrap();
        let device = LoopDevice::on(&image);
        // One page at a time: of a larger request that fits in part the device says that all of it is written.
        let name = device.0.trim_start_matches("/dev/");
        let queue = format!("/sys/block/{name}/queue/max_sectors_kb");
        fs::write(&queue, "4").expect(&queue);
        let options = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
        let format = ["-q", "-b", "4096", "-E", options];
        run("mkfs.ext4", &format, Path::new(&device.0)).unwrap();
        let mount = Mount::device(&device.0, &dir.path().join("disk"));
        // Journal and tables keep their memory, and the rest gets some when it is written to.
        run("fstrim", &[], &mount.0).unwrap();
        FailingDisk {
            mount: Some(mount),
            device,
            memory,
            _dir: dir,
        }
    }

    pub fn path(&self) -> &Path {
        &self.mount.as_ref().unwrap().0
    }

    /// From now on no block can be written that wasn't written before.
    pub fn fail(&self) {
        fill(&self.memory.0.join("ballast"));
    }

    /// From now on all can be written.
    pub fn mend(&mut self) {
        fs::remove_file(self.memory.0.join("ballast")).unwrap();
        // Where ext4 has lost some of its own, it takes nothing before the next reboot.
        if fs::write(self.path().join("probe"), "").is_err() {
            self.reboot();
        }
    }

    /// As after a reboot: what is read now comes from the device. Nobody may use it.
    pub fn reboot(&mut self) {
        let at = self.path().to_owned();
        self.mount = None;
        self.mount = Some(Mount::device(&self.device.0, &at));
    }
}

/// An ext4 that can lose its power.
pub struct Ext4Disk {
    mount: Option<Mount>,
    device: LoopDevice,
    _dir: TempDir,
}

impl Ext4Disk {
    pub fn mount(size_mib: usize) -> Ext4Disk {
        let dir = tempfile::tempdir().unwrap();
        let (device, mount) = ext4_in(dir.path(), size_mib, &dir.path().join("disk"));
        Ext4Disk {
            mount: Some(mount),
            device,
            _dir: dir,
        }
    }

    pub fn path(&self) -> &Path {
        &self.mount.as_ref().unwrap().0
    }

    /// Shuts the file system down, without writing its dirty pages or its journal.
    pub fn lose_power(&self) {
        const EXT4_IOC_SHUTDOWN: Opcode = opcode::read::<u32>(b'X', 125);
        const NO_LOG_FLUSH: u32 = 2;
        let root = File::open(self.path()).unwrap();
        let device = fs::metadata(&self.device.0).unwrap().rdev();
        assert_eq!(root.metadata().unwrap().dev(), device, "it isn't mounted");
        // SAFETY: this request only reads a u32.
        unsafe { ioctl(root, Setter::<EXT4_IOC_SHUTDOWN, u32>::new(NO_LOG_FLUSH)) }.unwrap();
    }

    /// Mounts it again. Nobody may use it.
    pub fn reboot(&mut self) {
        let at = self.path().to_owned();
        self.mount = None;
        self.mount = Some(Mount::device(&self.device.0, &at));
    }
}

/// A file system in a file of an ext4. While the outer one is frozen, the inner one waits for its disk.
pub struct HangingDisk {
    _mount: Mount,
    _device: LoopDevice,
    outer: Mount,
    _outer_device: LoopDevice,
    _memory: Mount,
    _dir: TempDir,
}

impl HangingDisk {
    /// Mounts the disk at a path, with a copy of what is there. Nothing may use the path meanwhile.
    pub fn in_place_of(path: &Path, file_system: &str) -> HangingDisk {
        let dir = tempfile::tempdir().unwrap();
        let memory = Mount::tmpfs(HANGING_MIB * MIB, &dir.path().join("memory"));
        let (outer_device, outer) = ext4_in(&memory.0, HANGING_MIB - 8, &dir.path().join("outer"));
        let (device, mount) = make_in(
            &outer.0,
            file_system,
            HANGING_MIB - 48,
            &dir.path().join("new"),
        );
        let content = path.join(".");
        run("cp", &["-a", content.to_str().unwrap()], &mount.0).unwrap();
        drop(mount);
        HangingDisk {
            _mount: Mount::device(&device.0, path),
            _device: device,
            outer,
            _outer_device: outer_device,
            _memory: memory,
            _dir: dir,
        }
    }

    /// From now on, writes and syncs don't end.
    pub fn hang(&self) {
        run("fsfreeze", &["--freeze"], &self.outer.0).unwrap();
    }

    /// Unfreezes the disk, so that blocked I/O continues.
    pub fn resume(&self) {
        run("fsfreeze", &["--unfreeze"], &self.outer.0).unwrap();
    }
}

impl Drop for HangingDisk {
    fn drop(&mut self) {
        // Fails if it doesn't hang.
        let _ = run("fsfreeze", &["--unfreeze"], &self.outer.0);
    }
}

/// Makes an ext4 in a new file of `dir`, and mounts it.
fn ext4_in(dir: &Path, size_mib: usize, at: &Path) -> (LoopDevice, Mount) {
    make_in(dir, "ext4", size_mib, at)
}

fn make_in(dir: &Path, file_system: &str, size_mib: usize, at: &Path) -> (LoopDevice, Mount) {
    let image = dir.join("image");
    let file = File::create(&image).unwrap();
    file.set_len((size_mib * MIB) as u64).unwrap();
    let device = LoopDevice::on(&image);
    run(
        &format!("mkfs.{file_system}"),
        &["-q"],
        Path::new(&device.0),
    )
    .unwrap();
    let mount = Mount::device(&device.0, at);
    (device, mount)
}
