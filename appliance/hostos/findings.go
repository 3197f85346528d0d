package hostos

import (
	"context"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/admin/engine/swarmapi"
	"skep/admin/problems"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/store/errkind"
)

// Findings returns what the first process of the OS image knows. On other systems
// that is nothing.
func Findings() initctl.Findings {
	if !upgrade.OnImage() {
		return initctl.Findings{}
	}
	f, err := initctl.ReadFindings(initctl.FindingsFile)
	if err != nil {
		f.Problems = []initctl.Problem{{Part: "first process", Text: "cannot read its status file: " + err.Error()}}
	}
	return f
}

// Problems returns the problems that the machine's screen shows.
func Problems() (all []problems.Problem) {
	f := Findings()
	if _, err := os.Stat(keyFetched); OpensItself(f) && err != nil {
		all = append(all, problems.New(problems.RecoveryKeyUnfetched, "").WithHint("skep os recovery-key  # store the key somewhere other than this machine"))
	}
	for _, p := range f.Problems {
		if p.Part == initctl.NoTimeServer {
			all = append(all, problems.New(problems.NoTimeServer, "").WithHint("skep node-file edit  # set a time server in network.ntp"))
			continue
		}
		lines := strings.Split(strings.TrimSpace(p.Text), "\n")
		hint := "skep os logs kernel"
		switch {
		case strings.HasPrefix(p.Text, initctl.NotFormatted):
			hint = "skep node-file edit  # or correct the file at its source; then run 'skep os reboot'"
		case p.Part == "data" && f.NoData && !f.Locked:
			hint = "skep os reboot  # if the disk is too small, enlarge it first; if it is damaged, copy it and repair it with e2fsck on another machine"
		case p.Part == "node" || p.Part == "kernel":
			hint = "skep os logs crashes"
		case p.Part == "node file":
			hint = "skep node-file edit"
		case p.Part == "data" && f.Locked:
			hint = "skep os unlock"
		case strings.HasPrefix(p.Part, "disk "):
			hint = "skep os disks  # fix the disk or the node file, then run 'skep os reboot'"
		}
		all = append(all, problems.New(problems.MachineFault, "", p.Part, strings.TrimSuffix(lines[0], ".")).WithPart(p.Part).
			WithDetails(lines[1:]...).
			WithHint(hint))
	}
	return all
}

// GuardSwarm returns a membership that enters no swarm if the machine cannot use its disk.
func GuardSwarm(s swarmapi.Swarm) swarmapi.Swarm {
	if Findings().NoData {
		return withoutData{s}
	}
	return s
}

// withoutData is the membership of a machine that cannot use its disk.
type withoutData struct{ swarmapi.Swarm }

func (withoutData) refusal() error {
	return errkind.Errorf(errdefs.ErrUnavailable, "this machine cannot store data on its disk, so it will not create or join a swarm: see 'skep status'")
}

// Init implements [swarmapi.Swarm].
func (w withoutData) Init(context.Context, swarm.InitRequest) (string, error) { return "", w.refusal() }

// Join implements [swarmapi.Swarm].
func (w withoutData) Join(context.Context, swarm.JoinRequest) error { return w.refusal() }

// OpensItself reports whether the TPM has opened the data partition.
func OpensItself(f initctl.Findings) bool { return f.Encryption == config.ByTPM && !f.NoData }
