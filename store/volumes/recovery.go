package volumes

import (
	"cmp"
	"errors"
	"slices"

	"skep/store"
	"skep/store/object"
)

// When the node with a volume's data, its home, is lost, a user runs "skep volume promote". A task needs all of its
// volumes, so this must give data to each lost volume of the group that tasks mount together. Each gets its newest data
// directory (such as a standby copy), or its backup if that is newer, or else an empty directory. This file makes that
// plan, and recovered.go turns it into records.

// Recovery is the plan that gives data to the lost volumes of a group.
type Recovery struct {
	// Node is the ID of the node where its tasks will run.
	Node string
	// Promotions are the volumes that get an existing directory. Those on other nodes move to Node afterwards.
	Promotions []Promotion
	// Restores are the volumes that get their backup.
	Restores []Restoration
	// Empty are the volumes that start without data.
	Empty []*object.Volume
}

// Restoration is a volume that gets its backup.
type Restoration struct {
	Volume *object.Volume
	Backup object.Backup
}

// Fallback is the result of looking for a backup of a volume.
type Fallback struct {
	// Backup is the best backup, or nil if there is none.
	Backup *object.Backup
	// Err is set if the backup target could not be read.
	Err error
}

// noDataError is the refusal of a promotion for which no node has a data directory.
type noDataError struct{ error }

func (e noDataError) Unwrap() error { return e.error }

func isNoData(err error) bool { return errors.As(err, new(noDataError)) }

// Recover plans the promotion of v's group. backups has the fallbacks of the lost volumes, by ID. The
// volume v itself starts empty only if the user asks for that.
func Recover(s *store.Snapshot, v *object.Volume, dirs []DataDir, backups map[string]Fallback, want Choice) (*Recovery, error) {
	if err := promotable(s, v, dirs, want); err != nil {
		return nil, err
	}
	if want.Empty && !Lost(s, v) {
		return nil, refuse("volume %s still has its data, and only a new or a lost volume can start empty: to start over, remove its services, run 'docker volume rm %[1]s', and deploy again", v.Name)
	}
	r := &recovering{snap: s, usage: NewUsage(s), named: v, dirs: dirs, backups: backups, want: want}
	if want.Empty {
		r.dirs = slices.DeleteFunc(slices.Clone(dirs), func(d DataDir) bool { return d.Name == v.Name })
	}
	if err := r.chooseDataDirs(); err != nil {
		return nil, err
	}
	for _, m := range r.lost() {
		if err := r.chooseSource(m); err != nil {
			return nil, err
		}
	}
	if err := r.chooseNode(); err != nil {
		return nil, err
	}
	return &r.Recovery, nil
}

// recovering is a recovery that is being planned.
type recovering struct {
	Recovery
	snap  *store.Snapshot
	usage *Usage
	// named is the volume that the user has asked to promote.
	named   *object.Volume
	dirs    []DataDir
	backups map[string]Fallback
	want    Choice
	// noDataDirErr says why no data directory was found for the named volume. It is reported only if no backup
	// takes its place.
	noDataDirErr error
}

// lost returns the volumes of the group that need data, and are not getting any already.
func (r *recovering) lost() []*object.Volume {
	return slices.DeleteFunc(r.usage.Group(r.named), func(m *object.Volume) bool {
		busy := m != r.named && idle(r.snap, m) != nil
		isSurelyLost := Lost(r.snap, m) && !Away(r.snap, m.Home)
		return !isSurelyLost || busy
	})
}

// chooseDataDirs picks the data directories to promote, and with them a provisional node. It starts from the named
// volume. If that has no data directory, it starts from the first other lost volume that has one.
func (r *recovering) chooseDataDirs() error {
	promotions, err := Promotions(r.snap, r.named, r.dirs, r.want)
	_, dataIsNamed := r.want.Data[r.named.Name]
	mayUseBackup := isNoData(err) && !dataIsNamed && Lost(r.snap, r.named)
	switch {
	case mayUseBackup:
		r.noDataDirErr = err
		for _, m := range r.lost()[1:] { // the first is the named volume
			// The error is ignored, because chooseSource handles each volume that gets no data directory here.
			promotions, _ = Promotions(r.snap, m, r.dirs, r.want)
			if len(promotions) > 0 {
				break
			}
		}
	case err != nil:
		return err
	}
	r.Promotions = promotions
	if len(promotions) > 0 {
		r.Node = promotions[0].Node
	}
	return nil
}

// chooseSource decides whether the lost volume m gets a data directory, its backup, or an empty directory.
func (r *recovering) chooseSource(m *object.Volume) error {
	isNamed := m == r.named
	if isNamed && r.want.Empty {
		r.Empty = append(r.Empty, m)
		return nil
	}
	i := slices.IndexFunc(r.Promotions, func(p Promotion) bool { return p.Volume.ID == m.ID })
	if i < 0 && !isNamed {
		// Its copy may be on another node than the group's other copies. That happens with copies made
		// before an upgrade, and while the standbys move to another node.
		elsewhere, err := Promotions(r.snap, m, r.dirs, Choice{})
		if err == nil {
			i = len(r.Promotions)
			r.Promotions = append(r.Promotions, elsewhere[0])
		} else if !isNoData(err) {
			return err
		}
	}
	if i < 0 {
		return r.chooseWithoutDataDir(m)
	}
	backup := r.backups[m.ID].Backup
	if backup == nil || !r.prefersBackup(backup, &r.Promotions[i]) {
		return nil
	}
	r.alignWithout(r.Promotions[i])
	// A newer copy may have been passed over so that all volumes show one instant. The backup would give that
	// up as well, and lose more. An empty copy may only repeat a loss, so the backup still beats that.
	if alone := bestNode(r.snap, []*object.Volume{m}, r.dirs, Choice{}); alone != nil {
		p := alone[0]
		isOwnCopy := p.Role == Copy && p.Serves(m)
		hasNewerData := !p.Empty && p.Taken >= backup.Taken
		if isOwnCopy && hasNewerData {
			r.Promotions[i] = p
			return nil
		}
	}
	r.Promotions = slices.Delete(r.Promotions, i, i+1)
	r.Restores = append(r.Restores, Restoration{Volume: m, Backup: *backup})
	return nil
}

// alignWithout chooses again for the volumes that show the same instant as leaving, which is about to get newer data.
// They may have gone back to that instant only for its sake.
func (r *recovering) alignWithout(leaving Promotion) {
	rest := slices.DeleteFunc(slices.Clone(r.Promotions), func(p Promotion) bool {
		return p.Volume.ID == leaving.Volume.ID || p.Taken != leaving.Taken
	})
	if len(rest) == 0 {
		return
	}
	again := bestNode(r.snap, volumesOf(rest), r.dirs, Choice{})
	if again == nil {
		return
	}
	again = atOneInstant(r.snap, again, r.dirs, Choice{})
	if oldest, _ := oldestOf(again); oldest <= leaving.Taken || !slices.EqualFunc(again, rest, standsInFor) {
		return
	}
	for _, p := range again {
		r.Promotions[slices.Index(volumesOf(r.Promotions), p.Volume)] = p
	}
}

// chooseWithoutDataDir is chooseSource for a volume for which no data directory was found.
func (r *recovering) chooseWithoutDataDir(m *object.Volume) error {
	isNamed := m == r.named
	fallback := r.backups[m.ID]
	backup := fallback.Backup
	namesNode := isNamed && r.want.Node != ""
	isDump := backup != nil && backup.Dump
	switch {
	case namesNode && r.hasDataDirElsewhere():
		// The user wants a copy but has named the wrong node. A restore would be a surprise.
		return r.noDataDirErr
	case fallback.Err != nil:
		// The unreadable target may have a backup, so only the user may give the data up.
		return refuse("%v. No node that is up has a copy of it. To continue without its data, run: skep volume promote %s --empty", fallback.Err, m.Name)
	case isDump && !r.canLoadDump(m):
		return refuse("volume %s has only a dump as its backup, and no restore command or service to load it: see 'skep volume restore %[1]s', or continue without its data with 'skep volume promote %[1]s --empty'", m.Name)
	case backup != nil:
		r.Restores = append(r.Restores, Restoration{Volume: m, Backup: *backup})
	case isNamed:
		return refuse("%v. To continue without its data, run: skep volume promote %s --empty", r.noDataDirErr, m.Name)
	default:
		// No data of this volume is within reach, and the tasks cannot start without a directory for it.
		r.Empty = append(r.Empty, m)
	}
	return nil
}

// hasDataDirElsewhere reports whether the named volume could be promoted if the user had named no node.
func (r *recovering) hasDataDirElsewhere() bool {
	_, err := Promotions(r.snap, r.named, r.dirs, Choice{})
	return err == nil
}

// prefersBackup reports whether a volume should get its backup instead of the data that p promotes. The backup must be
// usable and newer, and never overrides a node or data that the user has named.
func (r *recovering) prefersBackup(backup *object.Backup, p *Promotion) bool {
	v := p.Volume
	busy := idle(r.snap, v) != nil
	canRestore := backup.Flaw == "" && !busy
	if r.want.namesSource() || !canRestore {
		return false
	}
	if backup.Dump {
		if !r.canLoadDump(v) {
			return false
		}
		// Loading a dump discards whatever the load writes to the service's other volumes. If there are
		// such volumes, a data directory with files is the safer choice.
		user, _ := RestoreTestUser(r.snap, v)
		if !p.Empty && len(AlsoWritten(r.snap, v, user)) > 0 {
			return false
		}
	}
	if p.isHomeOf(v) {
		// A home has no snapshot time to compare. The backup wins only if the leader has found the home to
		// be behind it, or if the home is empty and the backup is not.
		onlyBackupHasData := p.Empty && backup.Size > 0
		return v.Doubt == object.DoubtBackup || onlyBackupHasData
	}
	homeWrittenSince := slices.ContainsFunc(r.dirs, func(home DataDir) bool {
		hasNewerData := !home.Empty && home.Written > backup.Taken
		return home.isHomeOf(v) && hasNewerData
	})
	if v.Doubt == object.DoubtBehind && homeWrittenSince {
		// The backup is only an earlier state of the home, and p has already been preferred to the home.
		return false
	}
	dirTime := cmp.Or(p.Taken, p.Written)
	return dirTime != 0 && backup.Taken > dirTime
}

// canLoadDump reports whether v has a restore command, and a service in which to run it.
func (r *recovering) canLoadDump(v *object.Volume) bool {
	return OptionsOf(v).Restore != "" && len(r.usage.Users(v)) > 0
}

// chooseNode settles the node for the group's tasks. It keeps the node of the promoted data directories unless that
// node cannot run the tasks.
func (r *recovering) chooseNode() error {
	r.Node = cmp.Or(r.Node, r.want.Node)
	hasDataDirs := len(r.Promotions) > 0
	staysOnHome := hasDataDirs && r.Promotions[0].Volume.Home == r.Node
	isPlaced := r.want.namesSource() || staysOnHome
	switch {
	case hasDataDirs && slices.ContainsFunc(r.Followers(r.snap), r.usage.Uncopied):
		// A working volume without copies may be too large to follow while the tasks wait, so the data comes to it.
		r.Node = r.Followers(r.snap)[0].Home
		return nil
	case hasDataDirs && isPlaced:
		return nil // the data stays where the user has chosen it, or where the tasks ran before
	case r.want.Node != "":
		return r.checkNode(r.Node)
	}

	// Try the node of the data directories first, then the nodes of the volumes that work or are being restored, so
	// that those need not move. The old home and the node with the fewest volumes come last.
	preferred := []string{r.Node}
	for _, m := range r.usage.Group(r.named) {
		if m.Move != nil || !Lost(r.snap, m) {
			preferred = append(preferred, destination(r.snap, m))
		}
	}
	if !homeHasFailed(r.snap, r.named) {
		preferred = append(preferred, r.named.Home)
	}
	n, err := emptiest(r.snap, r.usage, r.named)
	if err == nil {
		preferred = append(preferred, n.ID)
	}
	for _, node := range preferred {
		if r.checkNode(node) == nil {
			r.Node = node
			return nil
		}
	}
	if hasDataDirs {
		// No node can run the tasks now. The data is safe where it is, and the pending tasks show the reason.
		return nil
	}
	return cmp.Or(err, r.checkNode(preferred[len(preferred)-1]))
}

// checkNode returns an error if a node cannot become the home of all lost volumes.
func (r *recovering) checkNode(node string) error {
	n, ok := r.snap.Nodes.Get(node)
	if !ok {
		return noTaker(r.snap, r.usage, r.named)
	}
	for _, m := range r.lost() {
		if err := receives(r.snap, r.usage, m, n); err != nil {
			return err
		}
	}
	return nil
}
