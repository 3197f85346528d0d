package containers_test

import (
	"os"
	"path/filepath"
	"testing"

	"skep/exec/containers"
)

// mountFields are the binds and mounts of the HostConfig.
func mountFields(t *testing.T) []field {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte("of the node"), 0o644); err != nil {
		t.Fatal(err)
	}
	bind := func(more string) string {
		return `{"HostConfig":{"Mounts":[{"Type":"bind","Source":"` + dir + `","Target":"/m"` + more + `}]}}`
	}
	// Something is mounted below the node's devices: their terminals.
	devices := func(options string) string {
		return `{"HostConfig":{"Mounts":[{"Type":"bind","Source":"/dev","Target":"/m","ReadOnly":true,"BindOptions":{` + options + `}}]}}`
	}
	volume := func(options string) string {
		return `{"HostConfig":{"Mounts":[{"Type":"volume","Target":"/data","VolumeOptions":{` + options + `}}]}}`
	}
	tmpfs := func(options string) string {
		return `{"HostConfig":{"Mounts":[{"Type":"tmpfs","Target":"/m","TmpfsOptions":{` + options + `}}]}}`
	}
	const read = "read /m/file"
	return []field{
		{"HostConfig.Binds", `{"HostConfig":{"Binds":["` + dir + `:/m"]}}`, sees(read, "of the node")},
		{"HostConfig.Mounts[].Type", bind(""), sees(read, "of the node")},
		{"HostConfig.Mounts[].Source", bind(""), sees(read, "of the node")},
		{"HostConfig.Mounts[].Target", bind(""), sees(read, "of the node")},
		{"HostConfig.Mounts[].ReadOnly", bind(`,"ReadOnly":true`), sees("write /m/file x", "read-only file system")},
		{"HostConfig.Mounts[].Consistency", bind(`,"Consistency":"cached"`), told("a matter of Docker on other systems than Linux")},
		{"HostConfig.Mounts[].BindOptions.CreateMountpoint", `{"HostConfig":{"Mounts":[{"Type":"bind","Source":"` + dir + `/new","Target":"/m","BindOptions":{"CreateMountpoint":true}}]}}`, sees("ls /m out .", "=.\n")},
		{"HostConfig.Mounts[].BindOptions.NonRecursive", devices(`"NonRecursive":true`), sees("ls /m/pts out .", "=.\n")},
		{"HostConfig.Mounts[].BindOptions.ReadOnlyForceRecursive", devices(`"ReadOnlyForceRecursive":true`), sees("read /proc/self/mounts", " /m/pts devpts ro,")},
		{"HostConfig.Mounts[].BindOptions.ReadOnlyNonRecursive", devices(`"ReadOnlyNonRecursive":true`), sees("read /proc/self/mounts", " /m/pts devpts rw,")},
		{"HostConfig.Mounts[].ClusterOptions", `{"HostConfig":{"Mounts":[{"Type":"cluster","Target":"/m","ClusterOptions":{}}]}}`, refused(`mount type unknown: "cluster"`)},
		{"HostConfig.Mounts[].ImageOptions.Subpath", `{"HostConfig":{"Mounts":[{"Type":"image","Source":"testbox","Target":"/m","ImageOptions":{"Subpath":"x"}}]}}`, shownBy("TestMounts_OfAnImage")},
		{"HostConfig.Mounts[].BindOptions.Propagation", bind(`,"BindOptions":{"Propagation":"both"}`), refused("invalid propagation mode: both")}, // right ones need a machine: appliance/e2e/swarmtest/testdata/swarm/privileged.txtar
		{"HostConfig.Mounts[].TmpfsOptions.Mode", tmpfs(`"Mode":448`), sees("read /proc/self/mounts", "mode=700")},
		{"HostConfig.Mounts[].TmpfsOptions.Options", tmpfs(`"Options":[["exec"]]`), sees("read /proc/self/mounts", "tmpfs /m tmpfs rw,nosuid,nodev,relatime")},
		{"HostConfig.Mounts[].TmpfsOptions.SizeBytes", tmpfs(`"SizeBytes":65536`), sees("read /proc/self/mounts", "size=64k")},
		{"HostConfig.Mounts[].VolumeOptions.DriverConfig.Name", volume(`"DriverConfig":{"Name":"x"}`), refused(`plugin "x" not found`)},
		{"HostConfig.Mounts[].VolumeOptions.DriverConfig.Options", volume(`"DriverConfig":{"Options":{"type":"tmpfs","device":"tmpfs"}}`), sees("read /proc/self/mounts", " /data tmpfs ")},
		{"HostConfig.Mounts[].VolumeOptions.Labels", volume(`"Labels":{"a":"b"}`), labelled()},
		{"HostConfig.Mounts[].VolumeOptions.NoCopy", volume(`"NoCopy":true`), sees("ls /data out .", "=.\n")},
		{"HostConfig.Mounts[].VolumeOptions.Subpath", volume(`"Subpath":"sub"`), shownBy("TestSubpath_StaysInTheVolume")},
	}
}

// labelled wants the volume of the request's mount to have its labels.
func labelled() outcome {
	return func(t *testing.T, w *world, e *containers.Engine, f field) {
		t.Helper()
		in := inspect(t, e, create(t, e, f.request(t, "exit", "0")))
		v, err := w.vols.Inspect(t.Context(), in.Mounts[0].Name)
		if err != nil || v.Labels["a"] != "b" {
			t.Errorf("volume is %+v, %v", v, err)
		}
	}
}
