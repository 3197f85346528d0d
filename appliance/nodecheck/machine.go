package nodecheck

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
)

// OldImages reports why unused images are not removed from a disk that fills up. err may be nil.
func OldImages(err error) []problems.Problem {
	if err == nil {
		return nil
	}
	return []problems.Problem{problems.New(problems.ImagesNotRemoved, "", err).WithHint("skep system df --verbose  # shows what uses the disk space")}
}

// OldSystem finds an OS image whose kernel lacks half a year of fixes. Nothing else updates it. date is that of
// the kernel, or zero on other systems.
func OldSystem(date, now time.Time) []problems.Problem {
	if date.IsZero() || now.Before(date.AddDate(0, 6, 0)) {
		return nil
	}
	return []problems.Problem{problems.New(problems.SystemOld, "", date.Format(time.DateOnly)).
		WithDetails("kernel fixes are installed only by 'skep os update'; 'make image KERNEL=newest' builds an image with Debian's newest kernel").
		WithHint("skep os status  # shows the running version")}
}

// ControlGroups reports why no container can run, unless why is empty.
func ControlGroups(why string) []problems.Problem {
	if why == "" {
		return nil
	}
	return []problems.Problem{problems.New(problems.NoControlGroups, "", why).
		WithHint("mount -t cgroup2 cgroup2 /sys/fs/cgroup  # then start the node again")}
}

// Runtime reports why the node's kernel or binary cannot start containers. Both errors may be nil.
func Runtime(kernel, build error) (all []problems.Problem) {
	if kernel != nil {
		all = append(all, problems.New(problems.CannotStart, "", kernel).WithPart("kernel").WithHint("skep info --format '{{.KernelVersion}}'  # on this node"))
	}
	if build != nil {
		all = append(all, problems.New(problems.CannotStart, "", build).WithPart("build"))
	}
	return all
}

// BrokenCDI reports the CDI files that cannot be used, given the reason for each path.
func BrokenCDI(broken map[string]string) (all []problems.Problem) {
	for _, path := range slices.Sorted(maps.Keys(broken)) {
		all = append(all, problems.New(problems.CDIFileBroken, path, broken[path]).
			WithHint("ls -l "+api.ShellWord(path)+"  # on this node; remove the file, or regenerate it with the vendor's tool, such as 'nvidia-ctk cdi generate'"))
	}
	return all
}

// SlowDisk reports how long a write to the Raft log takes, unless that is 0.
func SlowDisk(write time.Duration) []problems.Problem {
	if write == 0 {
		return nil
	}
	return []problems.Problem{problems.New(problems.DiskSlow, "", write.Round(100*time.Millisecond)).
		WithDetails("move the data directory to a faster disk, or make another node a manager")}
}

// LargeAudit finds audit logs that take a twentieth of its disk, or a gigabyte.
func LargeAudit(bytes uint64, disks []problems.Disk) []problems.Problem {
	const least, most, recordSize = 16 << 20, 1 << 30, 1 << 10
	limit := uint64(most)
	for _, d := range disks {
		if d.Main && d.Size > 0 {
			limit = max(least, min(most, d.Size/20))
		}
	}
	if bytes < limit {
		return nil
	}
	keep := limit / 2 / recordSize / 1000 * 1000
	return []problems.Problem{problems.New(problems.AuditLarge, "", problems.Size(bytes)).
		WithHint(fmt.Sprintf("skep audit trim --keep %d  # deletes all older records; to print them first: skep audit --tail 0 --format json", keep))}
}
