package boot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/seed"
	"skep/appliance/nodefile"
	"skep/store/plaintext"
)

const (
	// nodeFilePath is a link to the node file.
	nodeFilePath = "/etc/swarm.yaml"
	// formerGood is where versions without a history kept the last good node file.
	formerGood = stateDir + "/swarm.yaml"
	// maxCopied limits the files of a source that are copied to SWARM-CONFIG, in bytes.
	maxCopied = 4 << 20
)

// configure reads the node file from the sources that need no network.
func (m *machine) configure(ctx context.Context) error {
	mountErr := m.mountConfig()
	own, name, err := seed.FromDir(os.DirFS(initctl.ConfigDir))
	if own.Warning != "" {
		m.problems.set("node file", own.Warning)
	}
	m.store = nodefile.OnImage(filepath.Join(initctl.ConfigDir, cmp.Or(name, "swarm.yaml")))
	m.origin = seed.ReadOrigin(initctl.ConfigDir)
	// Finish completes a change of the node file that a power cut has interrupted.
	err = errors.Join(mountErr, err, os.Symlink(m.store.Path, nodeFilePath), putBeside(own.Files, true), m.store.Finish())
	offers := m.localOffers(ctx)
	err = errors.Join(err, m.migrate(formerGood, offers), m.accept(offers))
	m.chooseConfig()
	return err
}

// mountConfig mounts SWARM-CONFIG read-only. A machine that has none gets the directory in memory.
func (m *machine) mountConfig() (err error) {
	const dir = initctl.ConfigDir
	if err = os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if m.disk != nil {
		device := m.disk.device(m.disk.table.Find(configPartition).Number)
		if err = unix.Mount(device, dir, "vfat", safe|unix.MS_RDONLY, "umask=0077,utf8"); err == nil {
			return nil
		}
		err = fmt.Errorf("mount %s (%s): %w; changes of the node file are lost at a reboot", device, configPartition, err)
	}
	return errors.Join(err, unix.Mount("tmpfs", dir, "tmpfs", safe|unix.MS_RDONLY, "mode=0700,size=16m"))
}

// hasFile reports whether SWARM-CONFIG has a node file. One that cannot be read counts, so that no
// other source replaces it.
func (m *machine) hasFile() bool {
	text, err := m.store.Read()
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return !config.IsEmpty(text)
}

// migrate keeps the node file of a machine that comes from a version without a history. That version
// had its last good file on the data partition, and preferred fw_cfg to SWARM-CONFIG.
func (m *machine) migrate(good string, offers []seed.Offer) error {
	former, err := config.ReadText(good)
	hadFile := err == nil && !config.IsEmpty(former)
	if !hadFile || !m.store.IsNew() {
		return nil // there is nothing to keep
	}
	// If that file came from fw_cfg, the machine goes on following fw_cfg.
	firmwareOffers := len(offers) > 0 && offers[0].Source == seed.FirmwareSource
	if firmwareOffers && bytes.Equal(plaintext.Normalize(offers[0].NodeFile), former) {
		m.origin.Source = offers[0].Source
	}
	return m.store.MarkGood(former)
}

// accept adds the offers of further sources, and copies the node file of the one that [seed.Origin.Next]
// chooses. It stores the new origin only after the copy, so that an interrupted copy is repeated.
func (m *machine) accept(offers []seed.Offer) (err error) {
	m.offers = append(m.offers, offers...)
	next, take := m.origin.Next(m.hasFile(), m.offers)
	if take != nil {
		m.journal.log("the node file comes from %s", take.Source)
		err = m.copyNodeFile(take.Seed)
	}
	if err != nil {
		// The partition still has the former file. With the new digest, the next call would
		// take the copy for done, and could store that.
		next.Digest = ""
		next.Text = m.origin.Text
	}
	if err == nil && !reflect.DeepEqual(next, m.origin) {
		err = m.store.Write(func() error { return next.Write(initctl.ConfigDir) })
	}
	m.origin = next
	for _, s := range offers {
		isOrigin := s.Source == next.Source
		// Files of fw_cfg also serve a node file from another source, and replace those beside it.
		overrides := s.Source == seed.FirmwareSource && !isOrigin
		if isOrigin || overrides {
			// The origin's files replace the present ones only with a new node file: an operator may
			// have changed them since.
			err = errors.Join(err, putBeside(s.Files, overrides || take != nil))
		}
	}
	return err
}

// copyNodeFile copies a source's node file to SWARM-CONFIG, and its files if they are small. The
// origin is noted first: otherwise a power cut would make the copy count as the operator's own.
func (m *machine) copyNodeFile(s seed.Seed) error {
	files := map[string][]byte{}
	size := 0
	for name, content := range s.Files {
		path := filepath.Join(config.FilesDir, name)
		fits := len(content) <= config.MaxSize && size+len(content) <= maxCopied
		if _, err := m.store.Places(path); err == nil && fits {
			files[path] = content
			size += len(content)
		}
	}
	begun := m.origin
	begun.Source = s.Source
	begun.Digest = "" // it matches no source, so the next start copies again unless accept finishes
	if err := m.store.Write(func() error { return begun.Write(initctl.ConfigDir) }); err != nil {
		return err
	}
	present, _ := m.usableText()
	return m.store.Replace(m.origin.Renewed(present, s.NodeFile), files, s.Source)
}

// putBeside writes files to the directory in which the node file names them.
func putBeside(files map[string][]byte, replace bool) (err error) {
	for name, content := range files {
		path := filepath.Join(config.FilesDir, name)
		if _, statErr := os.Stat(path); replace || statErr != nil {
			err = errors.Join(err, writeFile(path, content, 0o600))
		}
	}
	return err
}

// usableText returns the node file, or else the last good one and what is wrong. The text parses.
func (m *machine) usableText() ([]byte, error) {
	text, err := m.store.Read()
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err == nil {
		_, err = config.Parse(text, filepath.Base(m.store.Path))
	}
	if err != nil {
		text, _ = m.store.LastGood()
	}
	return text, err
}

// chooseConfig sets the configuration that the machine starts with. The node makes the same choice,
// and reports it.
func (m *machine) chooseConfig() {
	text, err := m.usableText()
	if err != nil {
		m.journal.log("%v", err)
	}
	m.cfg, _ = config.Parse(text, "")
	m.withoutFile = config.IsEmpty(text)
}
