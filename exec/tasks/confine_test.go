package tasks

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

func TestConfine_ClosesTheWaysPastTheBridge(t *testing.T) {
	volume := func(options map[string]string) mount.Mount {
		return mount.Mount{Type: mount.TypeVolume, Source: "v", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: options}}}
	}
	h := &container.HostConfig{
		NetworkMode: "host", LogConfig: container.LogConfig{Type: "gelf", Config: map[string]string{"gelf-address": "udp://192.0.2.1:12201"}},
		Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/nas"}, volume(map[string]string{"o": "bind", "device": "/nas"}), volume(nil)},
	}
	if err := confine(h); err != nil || h.NetworkMode != "bridge" || h.LogConfig.Type != "json-file" || len(h.LogConfig.Config) > 0 {
		t.Errorf("got %v, the network %s and the log %+v", err, h.NetworkMode, h.LogConfig)
	}
	if !h.Mounts[0].ReadOnly || !h.Mounts[1].ReadOnly || h.Mounts[2].ReadOnly {
		t.Errorf("want only the machine's paths read-only: %+v", h.Mounts)
	}
	h.Mounts = []mount.Mount{volume(map[string]string{"type": "nfs", "o": "addr=192.0.2.1", "device": ":/export"})}
	if err := confine(h); err == nil || !strings.Contains(err.Error(), "does not mount volume v") {
		t.Errorf("for a share: %v", err)
	}
}
