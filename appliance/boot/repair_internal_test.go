package boot

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/blockdev"
	"skep/store/needs"
)

func TestRepair_MendsOnlyWhatIsSafe(t *testing.T) {
	for damage, safe := range map[string]bool{"set_inode_field <2> links_count 9": true, "clri <2>": false} {
		f, err := os.Create(filepath.Join(t.TempDir(), "data"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err = blockdev.FormatExt4(f); err != nil || hasErrors(f.Name()) {
			t.Fatalf("a new file system has errors: %v", err)
		}
		for _, request := range []string{damage, "set_super_value state 2"} {
			if out, failed := exec.CommandContext(t.Context(), needs.Program(t, "debugfs"), "-w", "-R", request, f.Name()).CombinedOutput(); failed != nil {
				t.Fatalf("%v: %s", failed, out)
			}
		}
		said, err := repair(t.Context(), needs.Program(t, "e2fsck"), f.Name())
		if (err == nil) != safe || hasErrors(f.Name()) == safe {
			t.Errorf("%s: %v\n%s", damage, err, said)
		}
	}
}

func TestMayFormat_NeverAPartitionThatWasUsed(t *testing.T) {
	if !mayFormat(blockdev.Ext4Empty, false) || mayFormat(blockdev.Ext4Empty, true) || mayFormat(blockdev.Ext4Unknown, false) || mayFormat(blockdev.Ext4Formatted, false) {
		t.Error("want only an empty partition that was never used")
	}
}

func TestFilterByESP_TakesTheDiskThatTheBootLoaderNames(t *testing.T) {
	disks := func() (all []*disk) {
		for _, name := range []string{"vda", "vdb"} {
			all = append(all, &disk{name: name, table: &gpt.Table{Partitions: []gpt.Partition{{Name: gpt.ESPName, ID: gpt.NamedGUID(name)}}}})
		}
		return all
	}
	if got := filterByESP(disks(), gpt.NamedGUID("vdb").String()); len(got) != 1 || got[0].name != "vdb" {
		t.Errorf("got %v; want vdb", got)
	}
	if got := filterByESP(disks(), gpt.NamedGUID("late").String()); len(got) != 0 {
		t.Errorf("got %v before the disk has appeared", got)
	}
	if got := filterByESP(disks(), ""); len(got) != 2 {
		t.Errorf("got %v; want both", got)
	}
}
