package admin

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Sealer encrypts data on the disk, like the keyring of pki/seal.
type Sealer interface {
	Seal(domain string, plain []byte) []byte
	Open(domain string, sealed []byte) ([]byte, error)
	// Current reports whether the active key sealed it.
	Current(sealed []byte) bool
}

// auditDomain is the sealing domain of audit records.
const auditDomain = "admin/audit"

// ErrDamaged is returned for an audit log that does not hold what was written to
// it.
var ErrDamaged = errors.New("damaged")

// maxRecord limits one record on the disk, in bytes.
const maxRecord = 64 << 10

// maxWaiting limits the records that wait in memory while the disk is full: some
// megabytes.
const maxWaiting = 8192

// Record is one record of the audit log: a request for a change.
type Record struct {
	Sequence  uint64    `json:"seq"`
	Time      time.Time `json:"time"`
	Request   string    `json:"request"`
	Principal string    `json:"principal"`
	Transport string    `json:"transport"`
	Detail    string    `json:"detail,omitempty"`
	Role      string    `json:"role"`
	Pattern   string    `json:"pattern"`
	Object    string    `json:"object,omitempty"`
	Query     string    `json:"query,omitempty"`
	// Body is the SHA-256, in hexadecimal, of the part of the body that was read
	// before the reply. It is empty if nothing was read, or if the route streams.
	Body     string `json:"body,omitempty"`
	Decision string `json:"decision"` // allow or deny
	Status   int    `json:"status"`
	// Previous is the SHA-256 of the record before, in hexadecimal. It is empty
	// in the first record.
	Previous string `json:"prev"`
}

// Audit is the append-only log of requested changes. Each record is sealed and
// holds the hash of the one before, so that a record that was changed, removed
// from the middle or moved is noticed. When Append returns, the kernel has the
// record: it survives a crash of the process, and all but the last seconds
// survive a crash of the machine.
//
// The directory holds segments, named by the number of their first record. Only
// [Audit.Trim] deletes records.
type Audit struct {
	dir     string
	seal    Sealer
	segment int64 // size in bytes after which the next segment begins

	// rewriting is held while segments are resealed or trimmed.
	rewriting sync.Mutex

	mu    sync.Mutex // guards what follows
	file  *os.File   // the last segment; nil while a full disk prevents creating the first
	size  int64      // of the complete records in file
	chain chain
	// waiting are the last records if the disk is full.
	waiting []entry
}

// entry is a record that is not written yet.
type entry struct {
	number uint64
	plain  []byte
}

// chain is the end of the chain of records.
type chain struct {
	number uint64 // of the last record
	hash   string // of the last record
}

// follow advances the chain by rec, or returns an error if rec is not the next
// record. The first record may have any number.
func (c *chain) follow(rec Record, hash string) error {
	if *c != (chain{}) && (rec.Sequence != c.number+1 || rec.Previous != c.hash) {
		return fmt.Errorf("%w: record %d does not follow record %d", ErrDamaged, rec.Sequence, c.number)
	}
	c.number, c.hash = rec.Sequence, hash
	return nil
}

// OpenAudit opens the audit log in dir, or creates one. It drops a last record
// that a crash cut short; any other damage to the last segment is an error.
func OpenAudit(dir string, seal Sealer) (*Audit, error) {
	a := &Audit{dir: dir, seal: seal, segment: 16 << 20}
	err := a.open()
	// On a full disk a new log begins in memory. The node needs its API to be unlocked, and to free space.
	if startsLater := isDiskFull(err) && AuditSize(dir) == 0; err != nil && !startsLater {
		return nil, fmt.Errorf("open audit: %w", err)
	}
	return a, nil
}

func (a *Audit) open() error {
	if err := os.MkdirAll(a.dir, 0o700); err != nil {
		return err
	}
	if err := a.finishTrim(); err != nil {
		return err
	}
	names, err := segments(a.dir)
	if err != nil {
		return err
	}
	// The last segment may still be empty: then the chain ends in the one before.
	for _, name := range names[max(0, len(names)-2):] {
		if a.size, err = a.replay(name, func(Record) error { return nil }); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(names) == 0 {
		return a.begin(a.chain.number + 1)
	}
	a.file, err = os.OpenFile(filepath.Join(a.dir, names[len(names)-1]), os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	return a.file.Truncate(a.size)
}

// begin creates the next segment, whose first record has the given number.
func (a *Audit) begin(number uint64) error {
	if err := os.MkdirAll(a.dir, 0o700); err != nil {
		return err
	}
	name := fmt.Sprintf("%020d", number)
	f, err := os.OpenFile(filepath.Join(a.dir, name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if a.file != nil {
		err = errors.Join(a.file.Sync(), a.file.Close())
	}
	a.file, a.size = f, 0
	return err
}

// segments returns the names of an audit log's files, in order.
func segments(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if len(e.Name()) == 20 && strings.Trim(e.Name(), "0123456789") == "" {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// ReadAudit calls f with every record in dir, in order. It checks each record
// against the chain first.
func ReadAudit(dir string, seal Sealer, f func(Record) error) error {
	a := &Audit{dir: dir, seal: seal}
	names, err := segments(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, err := a.replay(name, f); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// replay follows the chain through a segment and returns the size in bytes of its
// complete records.
func (a *Audit) replay(name string, f func(Record) error) (size int64, err error) {
	file, err := os.Open(filepath.Join(a.dir, name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	r := bufio.NewReaderSize(file, maxRecord)
	for {
		line, err := r.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return size, nil // an incomplete last line does not count
		}
		if err != nil {
			return 0, fmt.Errorf("%w after record %d: %w", ErrDamaged, a.chain.number, err)
		}
		rec, hash, err := a.decode(line)
		if err != nil {
			return 0, fmt.Errorf("%w after record %d: %w", ErrDamaged, a.chain.number, err)
		}
		if size == 0 && name != fmt.Sprintf("%020d", rec.Sequence) {
			return 0, fmt.Errorf("%w: the file starts with record %d, which does not match its name", ErrDamaged, rec.Sequence)
		}
		if err := a.chain.follow(rec, hash); err != nil {
			return 0, err
		}
		if err := f(rec); err != nil {
			return 0, err
		}
		size += int64(len(line))
	}
}

func (a *Audit) decode(line []byte) (rec Record, hash string, err error) {
	sealed := make([]byte, base64.StdEncoding.DecodedLen(len(line)))
	n, err := base64.StdEncoding.Decode(sealed, line[:len(line)-1])
	if err != nil {
		return rec, "", err
	}
	plain, err := a.seal.Open(auditDomain, sealed[:n])
	if err != nil {
		return rec, "", err
	}
	return rec, digest(plain), json.Unmarshal(plain, &rec)
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Append adds a record and sets its number and its place in the chain. While the
// disk is full, records wait in memory: if requests failed then, nobody could
// free space.
func (a *Audit) Append(rec Record) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	rec.Sequence, rec.Previous = a.chain.number+1, a.chain.hash
	plain, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	if size := base64.StdEncoding.EncodedLen(len(a.seal.Seal(auditDomain, plain))) + 1; size > maxRecord {
		return fmt.Errorf("record of %d bytes", size)
	}
	a.waiting = append(a.waiting, entry{rec.Sequence, plain})
	err = a.flush()
	if err != nil && (!isDiskFull(err) || len(a.waiting) > maxWaiting) {
		a.waiting = a.waiting[:len(a.waiting)-1]
		return err
	}
	a.chain = chain{rec.Sequence, digest(plain)}
	return nil
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// flush writes the waiting records, the oldest first.
func (a *Audit) flush() error {
	for len(a.waiting) > 0 {
		e := a.waiting[0]
		line := append(base64.StdEncoding.AppendEncode(nil, a.seal.Seal(auditDomain, e.plain)), '\n')
		if a.file == nil || a.size > 0 && a.size+int64(len(line)) > a.segment {
			if err := a.begin(e.number); err != nil {
				return err
			}
		}
		// The next write overwrites one that failed half way.
		if _, err := a.file.WriteAt(line, a.size); err != nil {
			return err
		}
		a.size += int64(len(line))
		a.waiting = a.waiting[1:]
	}
	return nil
}

// Close syncs the records to the disk and closes the log.
func (a *Audit) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(a.flush(), a.file.Sync(), a.file.Close())
}
