//go:build unix

package backup

import (
	"os"
	"syscall"
)

// inheritOwner gives a new file the owner of dir if the process is root, because that owner could not read
// it otherwise. It ignores a failure, since NFS may map root to a user who cannot change owners.
func inheritOwner(f *os.File, dir string) {
	if os.Geteuid() != 0 {
		return
	}
	if info, err := os.Stat(dir); err == nil {
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
			_ = f.Chown(int(owner.Uid), int(owner.Gid))
		}
	}
}

// inheritDirOwner is inheritOwner for a new directory. The owner of the parent may have replaced it with a
// link, which root must not follow.
func inheritDirOwner(path, parent string) {
	if f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0); err == nil {
		inheritOwner(f, parent)
		_ = f.Close()
	}
}
