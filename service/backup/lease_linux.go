package backup

import (
	"fmt"
	"os"
	"syscall"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// directoryIdentity returns a number that identifies a directory until the machine reboots, or 0. A host
// name and a path would not do, because the containers of a staging copy often have the same ones.
func directoryIdentity(dir string) uint64 {
	var stat syscall.Stat_t
	if dir == "" || syscall.Stat(dir, &stat) != nil {
		return 0
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || len(boot) == 0 {
		return 0
	}
	return archive.Checksum(fmt.Append(boot, stat.Dev, stat.Ino))
}
