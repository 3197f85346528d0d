package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
	"skep/store/backupspec"
)

var (
	// ErrNoRepository reports a target that answers, and has no repository of that name.
	ErrNoRepository = errors.New("there is no repository")
	// ErrWrongPassword reports a password that opens no key.
	ErrWrongPassword = repofile.ErrWrongPassword
	// ErrDamaged reports data that fails a check, or is missing.
	ErrDamaged = repofile.ErrDamaged
	// ErrLocked reports that another program uses the repository. It is harmless from Forget,
	// because the next call catches up.
	ErrLocked = errors.New("the repository is locked")
)

// The files and directories of a repository.
const (
	configFile   = "config"
	keysDir      = "keys"
	dataDir      = "data"
	indexDir     = "index"
	snapshotsDir = "snapshots"
	locksDir     = "locks"
)

// maxKeys bounds the keys that a password is tried on.
const maxKeys = 20

// Repository is an open repository. It holds no lock between calls.
type Repository struct {
	store backend.Backend
	codec *repofile.Codec
}

// Open opens the repository name below a target.
func Open(ctx context.Context, target backupspec.Target, name string) (*Repository, error) {
	return Connect(ctx, target, name, repofile.FromPassword(string(target.Password)), false)
}

// OpenOrInit is Open, and creates a repository that does not exist.
func OpenOrInit(ctx context.Context, target backupspec.Target, name string) (*Repository, error) {
	return Connect(ctx, target, name, repofile.FromPassword(string(target.Password)), true)
}

// Connect is Open or OpenOrInit for a caller that lacks the target's password, and has keys derived.
func Connect(ctx context.Context, target backupspec.Target, name string, password repofile.Derive, create bool) (*Repository, error) {
	store, err := backend.Open(ctx, target, name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", target.Address(name), err)
	}
	r := &Repository{store: store}
	err = r.open(ctx, password)
	// If its share is away, a folder must neither take backups nor seem to have lost them. Those that it has can be read.
	if create || errors.Is(err, ErrNoRepository) {
		err = cmp.Or(backend.CheckMounted(ctx, target), err)
	}
	if create && errors.Is(err, ErrNoRepository) {
		err = r.create(ctx, password)
	}
	if err != nil {
		_ = store.Close()
		return nil, fmt.Errorf("open %s: %w", target.Address(name), err)
	}
	return r, nil
}

// Close ends the connection to the target.
func (r *Repository) Close() error { return r.store.Close() }

func (r *Repository) open(ctx context.Context, password repofile.Derive) error {
	size, err := r.store.Size(ctx, configFile)
	if errors.Is(err, fs.ErrNotExist) {
		return r.explainMissingConfig(ctx)
	}
	if err != nil {
		return err
	}
	config, err := r.store.Load(ctx, configFile, 0, size)
	if err != nil {
		return err
	}
	key, err := r.findKey(ctx, password)
	if err != nil {
		return err
	}
	if key == nil {
		return repofile.Damaged("it has no key file")
	}
	r.codec, err = repofile.NewCodec(key, config)
	return err
}

func (r *Repository) explainMissingConfig(ctx context.Context) error {
	for _, dir := range []string{snapshotsDir, indexDir} {
		found, err := r.list(ctx, dir)
		if err != nil {
			return err
		}
		if len(found) > 0 {
			return repofile.Damaged("its config file is missing")
		}
	}
	return ErrNoRepository
}

// findKey returns nil if there are no keys.
func (r *Repository) findKey(ctx context.Context, password repofile.Derive) (*repofile.Key, error) {
	files, err := r.list(ctx, keysDir)
	for _, f := range files[:min(len(files), maxKeys)] {
		data, keyErr := r.load(ctx, f)
		if keyErr == nil {
			var key *repofile.Key
			if key, keyErr = repofile.OpenKey(data, password); keyErr == nil {
				return key, nil
			}
		}
		if err == nil || errors.Is(err, ErrWrongPassword) {
			err = keyErr
		}
	}
	return nil, err
}

// create uses the key of an interrupted attempt, because restic tries only the first key that its
// password opens.
func (r *Repository) create(ctx context.Context, password repofile.Derive) error {
	key, err := r.findKey(ctx, password)
	if key == nil && (err == nil || errors.Is(err, ErrWrongPassword)) {
		key, err = r.createKey(ctx, password)
	}
	if err != nil {
		return err
	}
	config, err := repofile.NewConfig()
	plain, marshalErr := json.Marshal(config)
	if err = cmp.Or(err, marshalErr); err != nil {
		return err
	}
	sealed := key.Seal(nil, plain)
	if r.codec, err = repofile.NewCodec(key, sealed); err != nil {
		return err
	}
	return r.store.Save(ctx, configFile, sealed)
}

func (r *Repository) createKey(ctx context.Context, password repofile.Derive) (*repofile.Key, error) {
	key, data, err := repofile.NewKey(password, time.Now())
	if err != nil {
		return nil, err
	}
	return key, r.store.Save(ctx, path.Join(keysDir, repofile.Hash(data).String()), data)
}
