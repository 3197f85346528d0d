package boot

import (
	"errors"
	"os"
	"slices"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/seed"
	"skep/appliance/nodefile"
)

func TestMigrate_KeepsTheFileThatAVersionWithoutHistoryRanWith(t *testing.T) {
	const ofFirmware, onPartition = "hostname: firmware\r\n", "hostname: partition\n"
	offers := []seed.Offer{{Seed: seed.Seed{Source: seed.FirmwareSource, NodeFile: []byte(ofFirmware)}}}
	for _, c := range []struct {
		name, ranWith, good string
		takesFirmware       bool
	}{
		{"it came from fw_cfg", ofFirmware, "hostname: firmware\n", true},
		{"it came from the partition", onPartition, onPartition, false},
		{"a new machine", "", "", false},
	} {
		dir := t.TempDir()
		m := &nodeFile{store: &nodefile.Store{Path: dir + "/swarm.yaml", History: dir + "/history"}}
		if err := errors.Join(
			os.WriteFile(m.store.Path, []byte(onPartition), 0o600), os.WriteFile(dir+"/good", []byte(c.ranWith), 0o600), m.migrate(dir+"/good", offers),
		); err != nil {
			t.Fatal(err)
		}
		if _, take := m.origin.Next(m.hasFile(), offers); (take != nil) != c.takesFirmware {
			t.Errorf("%s: takes %+v", c.name, take)
		}
		if good, _ := m.store.LastGood(); string(good) != c.good {
			t.Errorf("%s: the last good file is %q, want %q", c.name, good, c.good)
		}
	}
}

func TestRememberDisks_ForAMachineThatHasLostItsFile(t *testing.T) {
	file, disks := t.TempDir()+"/disks", []config.Disk{{Serial: "A", Mount: "/srv"}}
	for i, start := range []struct {
		named, want []config.Disk
		withoutFile bool
	}{{disks, disks, false}, {nil, disks, true}, {nil, nil, false}, {nil, nil, true}} {
		if got, err := rememberDisks(file, start.named, start.withoutFile); err != nil || !slices.Equal(got, start.want) {
			t.Errorf("start %d mounts %v, %v", i, got, err)
		}
	}
}

func TestAccept_TriesAFailedCopyAgain(t *testing.T) {
	dir, tries := t.TempDir(), 0
	m := &nodeFile{journal: new(journal), store: &nodefile.Store{Path: dir + "/swarm.yaml", History: dir + "/history"}}
	m.store.Write = func(func() error) error {
		tries++
		return errors.New("the partition cannot be written")
	}
	const before = "hostname: before\n"
	m.origin = seed.Origin{Source: seed.FirmwareSource, Digest: "of before", Text: []byte(before)}
	if err := os.WriteFile(m.store.Path, []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	first := m.accept([]seed.Offer{{Seed: seed.Seed{Source: seed.FirmwareSource, NodeFile: []byte("hostname: after\n")}}})
	second := m.accept(nil) // when the sources on the network have been asked
	if first == nil || second == nil || tries != 2 || string(m.origin.Text) != before {
		t.Errorf("after %d tries the errors are %v and %v, and the origin has %q", tries, first, second, m.origin.Text)
	}
}

func TestChooseConfig_NoticesEncryptionInAnInvalidFile(t *testing.T) {
	for text, want := range map[string]bool{
		"encryption: tpm\nhostnme: a\n":   true,
		"Encrypton: key\r\n":              true,
		"encryption = tpm\n":              true,
		"'encrypt': tpm\n":                true,
		"{encryption: tmp}":               true,
		"# encryption: tpm\nhostnme: a\n": false,
		"hostnme: a\n":                    false,
		"hostname: crypt\n":               false,
		"encryption: tpm\n":               false,
	} {
		dir := t.TempDir()
		m := &nodeFile{journal: new(journal), store: &nodefile.Store{Path: dir + "/swarm.yaml", History: dir + "/history"}}
		check(t, os.WriteFile(m.store.Path, []byte(text), 0o600))
		if m.chooseConfig(); m.mayWantEncryption != want {
			t.Errorf("%q: got %t", text, m.mayWantEncryption)
		}
	}
}
