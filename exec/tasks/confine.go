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

// confine closes the ways out of the machine that do not pass a bridge, whose packet filter closes
// the rest. The task of a rehearsal has the credentials of the real one.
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
				"a rehearsal does not mount volume %s: its device %s may have the real swarm's data", m.Source, options["device"])
		}
	}
	return nil
}
