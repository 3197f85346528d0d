package problems

import (
	"fmt"
	"strings"

	"skep/store/durable"
)

func disk(f Facts) []Problem {
	d := f.Machine.Disk
	if d.Size == 0 {
		return nil
	}
	const hint = "docker system df --verbose  # shows what takes the room; docker image prune removes only images without a name"
	effect := "containers may not start"
	if f.Info.ControlAvailable {
		effect = "new services are refused and " + effect
	}
	switch {
	case d.Free < durable.SpaceForChanges(d.Size):
		return []Problem{{
			What: fmt.Sprintf("the disk is full: %s has %s left, so %s", d.Path, size(d.Free), effect), Hint: hint,
		}}
	case d.Files > 0 && d.FreeFiles < d.Files/100:
		return []Problem{{What: fmt.Sprintf("the disk is full: %s has room for %d more files", d.Path, d.FreeFiles), Hint: hint}}
	case d.Free < 2*durable.SpaceForChanges(d.Size):
		return []Problem{{What: fmt.Sprintf("the disk is nearly full: %s has %s of %s left", d.Path, size(d.Free), size(d.Size)), Hint: hint}}
	}
	return nil
}

func oldImages(f Facts) []Problem {
	if f.Machine.OldImages == nil {
		return nil
	}
	return []Problem{{
		What: "the disk is filling up, and unused images could not be removed: " + f.Machine.OldImages.Error(),
		Hint: "docker system df --verbose  # shows what takes the room",
	}}
}

func size(b uint64) string {
	if b >= 1<<30 {
		return fmt.Sprintf("%.1f GB", float64(b)/(1<<30))
	}
	return fmt.Sprintf("%d MB", b>>20)
}

func controlGroups(f Facts) []Problem {
	if f.Machine.Cgroups == "" {
		return nil
	}
	return []Problem{{
		What: "no container can run on this node: " + f.Machine.Cgroups,
		Hint: "mount -t cgroup2 cgroup2 /sys/fs/cgroup  # then start the node again",
	}}
}

func firewall(f Facts) []Problem {
	if f.Network == nil || f.Network.Firewall == "" {
		return nil
	}
	return []Problem{{What: strings.TrimSuffix(f.Network.Firewall, ".")}}
}

func damaged(f Facts) (all []Problem) {
	for _, path := range f.Machine.Damaged {
		all = append(all, Problem{
			What: "a damaged file was put aside, and the node goes on without it: " + path,
			Hint: "ls -ld " + quoted(path) + "  # put back from a backup what it held if it is missed, and remove the file",
		})
	}
	for _, what := range f.Machine.Lost {
		all = append(all, Problem{What: strings.TrimSuffix(what, ".")})
	}
	return all
}

func pulls(f Facts) (all []Problem) {
	for _, p := range f.Machine.Pulls {
		all = append(all, Problem{
			What: fmt.Sprintf("image %s could not be pulled at %s: %s", p.Image, p.At.UTC().Format("15:04 UTC"), p.Reason),
			Hint: "docker pull " + quoted(p.Image) + "  # once this node reaches the registry",
		})
	}
	return all
}
