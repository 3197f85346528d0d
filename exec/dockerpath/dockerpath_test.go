package dockerpath_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/dockerpath"
)

// machine returns a node with the volume pg, on a machine with some files. A folder's name ends in a slash.
func machine(t *testing.T, files string) dockerpath.Node {
	t.Helper()
	n := dockerpath.Node{Root: t.TempDir(), Socket: "/run/skep.sock", Volumes: "/skep/volumes", HasVolume: func(name string) bool { return name == "pg" }}
	for name := range strings.FieldsSeq(files) {
		dir, file := filepath.Split(n.Root + name)
		err := os.MkdirAll(dir, 0o700)
		if err == nil && file != "" {
			err = os.WriteFile(dir+file, nil, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func TestNode_GivesItsOwnOnlyWhereNothingIsLost(t *testing.T) {
	const (
		d       = "/var/lib/docker"
		stopped = d + "/network/files/local-kv.db "
		running = stopped + "/run/docker.pid "
	)
	for _, tt := range []struct {
		name, files, source string
		// own is what is mounted in place of source, if anything.
		own             string
		lacks, misleads bool
	}{
		{name: "all volumes", source: d + "/volumes/", own: "/skep/volumes"},
		{name: "one volume", source: d + "/volumes/pg/_data/base", own: "/skep/volumes/pg/_data/base"},
		{name: "a missing volume", source: d + "/volumes/other/_data", lacks: true, misleads: true},
		{name: "logs", source: d + "/containers", lacks: true, misleads: true},
		{name: "logs by a detour", source: d + "/volumes/../containers", lacks: true, misleads: true},
		{name: "everything", source: d + "/", lacks: true, misleads: true},
		{name: "the root", source: "/"},
		{name: "a parent", source: "/var/lib"},
		{name: "a similar name", source: d + "-data/volumes"},
		{name: "the socket", source: "/var/run/docker.sock", own: "/run/skep.sock"},
		{name: "a socket that exists", files: "/run/docker.sock", source: "/run/docker.sock"},

		{name: "a folder left for the socket", files: "/run/docker.sock/", source: "/run/docker.sock", own: "/run/skep.sock"},
		{name: "folders left for volumes", files: d + "/volumes/pg/_data/", source: d + "/volumes", own: "/skep/volumes"},
		{name: "a folder left for logs", files: d + "/containers/", source: d + "/containers", lacks: true, misleads: true},
		{name: "data in a left folder", files: d + "/volumes/pg/_data/table", source: d + "/volumes/pg/_data", misleads: true},
		{name: "a user's own folder", files: d + "/app/table", source: d + "/app"},

		{name: "the volumes of a running Docker", files: running, source: d + "/volumes"},
		{name: "the logs of a running Docker", files: running, source: d + "/containers"},
		{name: "the volumes of a stopped Docker", files: stopped, source: d + "/volumes", misleads: true},
		{name: "a Docker with its data elsewhere", files: d + "/network/files/lb_1/hosts", source: d + "/containers", lacks: true, misleads: true},
		{name: "the socket of a stopped Docker", files: stopped, source: "/var/run/docker.sock"},
	} {
		n := machine(t, tt.files)
		want := tt.source
		if tt.own != "" {
			want = tt.own
		}
		got := n.Source(tt.source)
		if got != want || n.Lacks(tt.source) != tt.lacks || n.Misleads(got) != tt.misleads {
			t.Errorf("%s: mounts %s, lacks %v, misleads %v; want %+v", tt.name, got, n.Lacks(tt.source), n.Misleads(got), tt)
		}
	}
}

func TestNode_TakesALinkToItsVolumesForItsOwn(t *testing.T) {
	n := machine(t, "/var/lib/docker/ /skep/volumes/")
	n.Volumes = n.Root + n.Volumes
	if err := os.Symlink(n.Volumes, n.Root+"/var/lib/docker/volumes"); err != nil {
		t.Fatal(err)
	}
	if n.Misleads("/var/lib/docker/volumes") {
		t.Error("it is reported")
	}
}
