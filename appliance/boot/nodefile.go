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
	"regexp"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/seed"
	"skep/appliance/nodefile"
	"skep/store/plaintext"
)

// The node file is the node's configuration. On the OS image it is stored on the partition SWARM-CONFIG. An operator
// can put it there directly. Otherwise it is copied there from a "source", such as QEMU's fw_cfg, the ISO, a
// cloud-init drive or a metadata service (sources.go). What a source provides is its "offer", and the "origin"
// records which source the stored file came from. Package seed has the rules for choosing.

const (
	// nodeFilePath is a link to the node file.
	nodeFilePath = "/etc/swarm.yaml"
	// legacyLastGood is where older versions, which had no history of the node file, kept the last one that worked.
	legacyLastGood = stateDir + "/swarm.yaml"
	// maxCopied limits the files of a source that are copied to SWARM-CONFIG, in bytes.
	maxCopied = 4 << 20
)

// mentionsEncryption matches the key "encryption" outside comments, and most misspellings of it.
var mentionsEncryption = regexp.MustCompile(`(?im)^[^#\n]*((enc?r|crypt)\w* *["']?:|\bencryption\b)`)

// nodeFile chooses the node file among those that the sources offer.
type nodeFile struct {
	journal  *journal
	problems *problems
	args     arguments
	hardware *hardware

	store  *nodefile.Store
	cloud  seed.Cloud
	offers []seed.Offer // of the sources that have answered
	origin seed.Origin
	// expectsFile is set if there is no node file yet, and the server that should provide it does not respond.
	expectsFile bool
	// withoutFile is set if cfg has only defaults, because there is no usable file.
	withoutFile bool
	// mayWantEncryption is set if the file is invalid, and seems to ask for encryption.
	mayWantEncryption bool
	// cfg is the node file at the start. The node sends later changes.
	cfg *config.Config
}

// configure reads the node file from the sources that need no network.
func (m *machine) configure(ctx context.Context) error {
	mountErr := m.storage.mountConfig()
	own, name, err := seed.FromDir(os.DirFS(initctl.ConfigDir))
	if own.Warning != "" {
		m.problems.set("node file", own.Warning)
	}
	m.file.store = nodefile.OnImage(filepath.Join(initctl.ConfigDir, cmp.Or(name, "swarm.yaml")))
	m.file.origin = seed.ReadOrigin(initctl.ConfigDir)
	// Finish completes a change of the node file that a power cut has interrupted.
	err = errors.Join(mountErr, err, os.Symlink(m.file.store.Path, nodeFilePath), writeExtraFiles(own.Files, true), m.file.store.Finish())
	offers := m.file.localOffers(ctx)
	err = errors.Join(err, m.file.migrate(legacyLastGood, offers), m.file.accept(offers))
	m.file.chooseConfig()
	return err
}

// mountConfig mounts SWARM-CONFIG read-only. A machine that has none gets the directory in memory.
func (st *storage) mountConfig() (err error) {
	const dir = initctl.ConfigDir
	if err = os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if st.disk != nil {
		device := st.disk.device(st.disk.table.Find(configPartition).Number)
		if err = unix.Mount(device, dir, "vfat", restrictedFlags|unix.MS_RDONLY, "umask=0077,utf8"); err == nil {
			return nil
		}
		err = fmt.Errorf("mount %s (%s): %w; changes to the node file will be lost at the next reboot", device, configPartition, err)
	}
	return errors.Join(err, unix.Mount("tmpfs", dir, "tmpfs", restrictedFlags|unix.MS_RDONLY, "mode=0700,size=16m"))
}

// hasFile reports whether SWARM-CONFIG has a node file. One that cannot be read counts, so that no
// other source replaces it.
func (nf *nodeFile) hasFile() bool {
	text, err := nf.store.Read()
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return !config.IsEmpty(text)
}

// migrate carries the last good node file over from an older version that had no history. That version kept it on the
// data partition, and preferred fw_cfg to SWARM-CONFIG.
func (nf *nodeFile) migrate(good string, offers []seed.Offer) error {
	former, err := config.ReadText(good)
	hadFile := err == nil && !config.IsEmpty(former)
	if !hadFile || !nf.store.IsNew() {
		return nil // there is nothing to keep
	}
	// If that file came from fw_cfg, record fw_cfg as its origin, so that later changes there still apply.
	firmwareOffers := len(offers) > 0 && offers[0].Source == seed.FirmwareSource
	if firmwareOffers && bytes.Equal(plaintext.Normalize(offers[0].NodeFile), former) {
		nf.origin.Source = offers[0].Source
	}
	return nf.store.MarkGood(former)
}

// accept adds new offers, and copies the node file from the one that [seed.Origin.Next] chooses, if any. It stores
// the new origin only after the copy, so that an interrupted copy is repeated at the next boot.
func (nf *nodeFile) accept(offers []seed.Offer) (err error) {
	nf.offers = append(nf.offers, offers...)
	next, take := nf.origin.Next(nf.hasFile(), nf.offers)
	if take != nil {
		nf.journal.log("the node file comes from %s", take.Source)
		err = nf.copyNodeFile(take.Seed)
	}
	if err != nil {
		// The copy failed, so the partition still has the old file. Forget the new digest, or the next call would
		// consider the copy done, and could store that on disk.
		next.Digest = ""
		next.Text = nf.origin.Text
	}
	if err == nil && !reflect.DeepEqual(next, nf.origin) {
		err = nf.store.Write(func() error { return next.Write(initctl.ConfigDir) })
	}
	nf.origin = next
	for _, s := range offers {
		isOrigin := s.Source == next.Source
		// Files from fw_cfg are used even if the node file came from another source, and take precedence over that
		// source's.
		overrides := s.Source == seed.FirmwareSource && !isOrigin
		if isOrigin || overrides {
			// The origin's files replace the present ones only with a new node file: an operator may
			// have changed them since.
			err = errors.Join(err, writeExtraFiles(s.Files, overrides || take != nil))
		}
	}
	return err
}

// copyNodeFile copies a source's node file to SWARM-CONFIG, with as many of its accompanying files as fit. It records
// the source first. Otherwise, after a power cut, the copy would look like a file that the operator put there, which
// no source may update.
func (nf *nodeFile) copyNodeFile(s seed.Seed) error {
	files := map[string][]byte{}
	size := 0
	for name, content := range s.Files {
		path := filepath.Join(config.FilesDir, name)
		fits := len(content) <= config.MaxSize && size+len(content) <= maxCopied
		if _, err := nf.store.Places(path); err == nil && fits {
			files[path] = content
			size += len(content)
		}
	}
	begun := nf.origin
	begun.Source = s.Source
	begun.Digest = "" // it matches no source, so the next start copies again unless accept finishes
	if err := nf.store.Write(func() error { return begun.Write(initctl.ConfigDir) }); err != nil {
		return err
	}
	present, _ := nf.usableText()
	return nf.store.Replace(nf.origin.Renewed(present, s.NodeFile), files, s.Source)
}

// writeExtraFiles writes the files that accompany the node file, such as certificates, to the directory where the
// node file refers to them. It overwrites existing ones only if replace is set.
func writeExtraFiles(files map[string][]byte, replace bool) (err error) {
	for name, content := range files {
		path := filepath.Join(config.FilesDir, name)
		if _, statErr := os.Stat(path); replace || statErr != nil {
			err = errors.Join(err, writeFile(path, content, 0o600))
		}
	}
	return err
}

// usableText returns the node file. If that is unreadable or invalid, it returns the last good one together with the
// error. The returned text always parses, but may be empty.
func (nf *nodeFile) usableText() ([]byte, error) {
	text, err := nf.store.Read()
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err == nil {
		_, err = config.Parse(text, filepath.Base(nf.store.Path))
	}
	if err != nil {
		text, _ = nf.store.LastGood()
	}
	return text, err
}

// chooseConfig sets the configuration that the machine boots with. It only logs an invalid file, because the node
// makes the same choice and reports the problem.
func (nf *nodeFile) chooseConfig() {
	text, err := nf.usableText()
	nf.mayWantEncryption = false
	if err != nil {
		nf.journal.log("%v", err)
		invalid, readErr := nf.store.Read()
		nf.mayWantEncryption = readErr != nil || mentionsEncryption.Match(invalid)
	}
	nf.cfg, _ = config.Parse(text, "")
	nf.withoutFile = config.IsEmpty(text)
}
