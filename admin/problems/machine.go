package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

func oldImages(f Facts) []Problem {
	if f.Machine.OldImages == nil {
		return nil
	}
	return []Problem{New(ImagesNotRemoved, "", f.Machine.OldImages).WithHint("skep system df --verbose  # shows what uses the disk space")}
}

func size(b uint64) string {
	if b >= 1<<30 {
		return fmt.Sprintf("%.1f GB", float64(b)/(1<<30))
	}
	return fmt.Sprintf("%d MB", b>>20)
}

func outOfMemory(f Facts) []Problem {
	const mostNames = 10
	killed := f.Machine.Killed
	if len(killed) == 0 {
		return nil
	}
	names := slices.SortedFunc(maps.Keys(killed), func(a, b string) int { return cmp.Or(killed[b].Compare(killed[a]), cmp.Compare(a, b)) })
	list := strings.Join(names[:min(len(names), mostNames)], ", ")
	if len(names) > mostNames {
		list += fmt.Sprintf(" and %d more", len(names)-mostNames)
	}
	return []Problem{New(OutOfMemory, "", list).
		WithDetails("the last time was at " + killed[names[0]].UTC().Format("15:04 UTC") + "; the containers that lost processes are not necessarily the ones that use the most memory").
		WithHint("skep stats --no-stream  # on this node; then set a memory limit on the containers that grow, or add memory")}
}

// oldSystem finds an OS image whose kernel lacks half a year of fixes. Nothing else updates it.
func oldSystem(f Facts) []Problem {
	date := f.Machine.KernelDate
	if date.IsZero() || f.Now.Before(date.AddDate(0, 6, 0)) {
		return nil
	}
	return []Problem{New(SystemOld, "", date.Format(time.DateOnly)).
		WithDetails("kernel fixes are installed only by 'skep os update'; 'make image KERNEL=newest' builds an image with Debian's newest kernel").
		WithHint("skep os status  # shows the running version")}
}

func controlGroups(f Facts) []Problem {
	if f.Machine.Cgroups == "" {
		return nil
	}
	return []Problem{New(NoControlGroups, "", f.Machine.Cgroups).
		WithHint("mount -t cgroup2 cgroup2 /sys/fs/cgroup  # then start the node again")}
}

func firewall(f Facts) []Problem {
	if f.Network == nil || f.Network.Firewall == "" {
		return nil
	}
	return []Problem{New(FirewallBlocks, "", strings.TrimSuffix(f.Network.Firewall, "."))}
}

func damaged(f Facts) (all []Problem) {
	for _, path := range f.Machine.Damaged {
		all = append(all, New(FileDamaged, path).
			WithHint("ls -ld "+quoted(path)+"  # if you need its contents, restore them from a backup; then remove the file"))
	}
	for _, what := range f.Machine.Lost {
		all = append(all, New(StateLost, "", strings.TrimSuffix(what, ".")).WithPart(what))
	}
	for _, container := range slices.Sorted(maps.Keys(f.Machine.Unsent)) {
		all = append(all, New(LogUnsent, container, f.Machine.Unsent[container]))
	}
	return all
}

func pulls(f Facts) (all []Problem) {
	for _, p := range f.Machine.Pulls {
		when := "once this node reaches the registry"
		if p.NoRoom {
			when = "once this node has enough disk space; 'skep system df' shows what uses it"
		}
		all = append(all, New(PullFailed, p.Image, p.At.UTC().Format("15:04 UTC"), p.Reason).WithSince(p.At).
			WithHint("skep pull "+quoted(p.Image)+"  # "+when))
	}
	return all
}
