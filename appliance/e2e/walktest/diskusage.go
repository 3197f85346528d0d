package walktest

import "strings"

const (
	dfAddsUp        = "system df adds up to the disk"
	reclaimableGoes = "a prune frees the volumes that system df calls reclaimable"
)

// diskUsage is what system df prints about one disk.
type diskUsage struct {
	Size, Free int64
	Parts      []struct {
		What string
		Size int64
	}
}

// addsUp allows for what tasks write during the count. A machine's disk has only the data directory, so what is said to
// be outside of it was overlooked.
func (d diskUsage) addsUp() bool {
	const slack = 4 << 20
	rest := d.Size - d.Free
	for _, p := range d.Parts {
		if !strings.Contains(p.What, "outside") {
			rest -= p.Size
		}
	}
	return max(rest, -rest) <= slack
}

// hasDiskUsage is false in the simulated world, whose machines share a disk.
func hasDiskUsage(w *walk, args []string) bool {
	if !running(w, args) {
		return false
	}
	_, err := get[[]diskUsage](w, args[0], "/skep/disk")
	return err == nil
}

// systemDF prunes the volumes of a machine, and checks what system df says then.
func systemDF(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	machine := args[0]
	return w.await(returnTime, func() error {
		w.run(machine, "volume", "prune", "--all", "--force")
		if out, _ := w.run(machine, "system", "df", "--format", "{{.Type}}: {{.Reclaimable}}"); !strings.Contains(out, "Local Volumes: 0B") {
			return violated(reclaimableGoes, "after a prune on %s: %s", machine, out)
		}
		out, _ := w.run(machine, "system", "df")
		disks, err := get[[]diskUsage](w, machine, "/skep/disk")
		isShown := len(disks) > 0 && strings.Contains(out, "The disk of")
		if !isShown || !disks[0].addsUp() {
			return violated(dfAddsUp, "on %s: %+v (error: %v)\n%s", machine, disks, err, out)
		}
		return nil
	})
}
