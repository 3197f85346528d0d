// Package dockerraft reads the Raft data of a Docker Swarm manager from disk. A migration from Docker needs
// the values of secrets and the registry logins of services, which Docker's API does not return.
//
// It never writes, and works while dockerd is running. Records that are truncated or encrypted with an old key are
// skipped, so the caller must check that it got what it needs.
package dockerraft

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"golang.org/x/crypto/nacl/secretbox"
)

// Contents are the values of a directory, by the ID of their object.
type Contents struct {
	Secrets map[string][]byte
	// Logins has an entry for every service that was found, which is empty if it has no login.
	Logins map[string]string
}

// reader collects values from the records of a Raft directory. keys are those that may have encrypted them.
type reader struct {
	Contents
	keys []*[32]byte
}

// Read reads a manager's directory "swarm". unlockKey is empty unless the swarm has autolock.
func Read(dir fs.FS, unlockKey string) (Contents, error) {
	r := reader{Contents: Contents{Secrets: map[string][]byte{}, Logins: map[string]string{}}}
	text, err := fs.ReadFile(dir, "certificates/swarm-node.key")
	if err != nil {
		return Contents{}, err
	}
	if r.keys, err = logKeys(text, unlockKey); err != nil {
		return Contents{}, err
	}
	// A snapshot has the state up to some point, and the log has the changes since. The names of the files
	// sort by age, so a later record of an object replaces an earlier one.
	if err = eachFile(dir, "raft/snap-v3-encrypted/*.snap", r.snapshot); err != nil {
		return Contents{}, err
	}
	return r.Contents, eachFile(dir, "raft/wal-v3-encrypted/*.wal", r.log)
}

func eachFile(dir fs.FS, pattern string, read func([]byte)) error {
	names, err := fs.Glob(dir, pattern)
	if err != nil {
		return err
	}
	for _, name := range names {
		data, err := fs.ReadFile(dir, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the daemon removes old files
			return err
		}
		read(data)
	}
	return nil
}

// logKeys returns the key of the log and, during a rotation, the next one. Docker keeps them in headers of
// the node's TLS key. With autolock they are encrypted with the unlock key, and otherwise not at all.
func logKeys(file []byte, unlockKey string) (keys []*[32]byte, err error) {
	block, _ := pem.Decode(file)
	if block == nil {
		return nil, errors.New("swarm-node.key is not in PEM format")
	}
	var outer []*[32]byte
	if key, _ := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(unlockKey, "SWMKEY-1-")); len(key) == 32 {
		outer = append(outer, (*[32]byte)(key))
	}
	for _, header := range []string{"raft-dek", "raft-dek-pending"} {
		sealed, _ := base64.StdEncoding.DecodeString(block.Headers[header])
		if key := open(sealed, outer); len(key) == 32 {
			keys = append(keys, (*[32]byte)(key))
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("cannot decrypt the key of Docker's Raft log: the unlock key has just changed, or the swarm is in FIPS mode, which is not supported")
	}
	return keys, nil
}

// open returns the content of swarmkit's MaybeEncryptedRecord, or nil if none of the keys opens it.
func open(record message, keys []*[32]byte) []byte {
	const plain, secretBox = 0, 1
	algorithm := record.number(1)
	data := record.field(2)
	nonce := record.field(3)
	if algorithm == plain {
		return data
	}
	if algorithm != secretBox || len(nonce) != 24 {
		return nil
	}
	for _, key := range keys {
		if content, ok := secretbox.Open(nil, data, (*[24]byte)(nonce), key); ok {
			return content
		}
	}
	return nil
}

// snapshot reads a file of etcd's snapshotter, which wraps Raft's snapshot, which wraps the swarm's.
func (r *reader) snapshot(file []byte) {
	const store, services, secrets = 3, 2, 6
	objects := message(open(message(file).field(2, 1), r.keys)).field(store)
	objects.each(services, r.service)
	objects.each(secrets, r.secret)
}

// log reads a file of etcd's write-ahead log. Each record follows a word with its length in the low
// 56 bits, and its padding in the next three.
func (r *reader) log(file []byte) {
	const entryRecord = 2
	for len(file) >= 8 {
		word := binary.LittleEndian.Uint64(file)
		length := word & (1<<56 - 1)
		padding := word >> 56 & 7
		file = file[8:]
		if length == 0 || length+padding > uint64(len(file)) {
			// etcd fills the unused rest of a file with zeros, and the daemon may be writing this record now.
			return
		}
		if record := message(file[:length]); record.number(1) == entryRecord {
			r.entry(record.field(3))
		}
		file = file[length+padding:]
	}
}

// entry reads an entry of Raft's log, whose data is a list of actions on the swarm's objects. Removals are
// not applied: the caller looks up only the IDs that Docker's API lists.
func (r *reader) entry(e message) {
	const normal, actions, service, secret = 0, 2, 3, 7
	if e.number(1) != normal {
		return // it changes the members of the Raft group
	}
	message(open(e.field(4), r.keys)).each(actions, func(action message) {
		action.each(service, r.service)
		action.each(secret, r.secret)
	})
}

func (r *reader) secret(o message) {
	const id, spec, data = 1, 3, 2
	if value := o.field(spec, data); len(value) > 0 {
		r.Secrets[string(o.field(id))] = value
	}
}

func (r *reader) service(o message) {
	const id, spec, task, container, pullOptions, login = 1, 3, 2, 1, 10, 64
	r.Logins[string(o.field(id))] = string(o.field(spec, task, container, pullOptions, login))
}

// String hides the values.
func (c Contents) String() string {
	return fmt.Sprintf("%d secrets, %d services", len(c.Secrets), len(c.Logins))
}
