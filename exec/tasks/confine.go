package tasks

import (
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"skep/exec/logconfig"
	"skep/store/errkind"
)

// confine changes the configuration of a task's container in a rehearsal, which is a swarm that was restored from a
// backup for practice. The task has the credentials of the real one, and must not reach real systems.
//
// A packet filter blocks the traffic that leaves a bridge. confine closes the other ways out: the host's network, log
// drivers that send to a server, and mounts that may lead to shared storage.
func confine(h *container.HostConfig) error {
	if h.NetworkMode.IsHost() {
		h.NetworkMode = network.NetworkBridge
	}
	if slices.Contains([]string{logconfig.Fluentd, logconfig.GELF, logconfig.Syslog}, h.LogConfig.Type) {
		h.LogConfig = container.LogConfig{Type: logconfig.JSONFile}
	}
	for i := range h.Mounts {
		m := &h.Mounts[i]
		var options map[string]string
		if m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil {
			options = m.VolumeOptions.DriverConfig.Options
		}
		flags := strings.Split(options["o"], ",")
		switch {
		case m.Type == mount.TypeBind, slices.Contains(flags, "bind"), slices.Contains(flags, "rbind"):
			m.ReadOnly = true // The path may be on a network share.
		case options["device"] != "" && options["type"] != "tmpfs":
			return errkind.Errorf(errdefs.ErrFailedPrecondition,
				"a restore test does not mount volume %s, because its device %s may hold the real swarm's data", m.Source, options["device"])
		}
	}
	return nil
}
