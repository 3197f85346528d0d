package volumerpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/errdefs"
	"golang.org/x/crypto/scrypt"
	"golang.org/x/crypto/ssh"

	"skep/store/backupspec"
	"skep/store/errkind"
)

// The password of a target also protects the backups of the swarm's state, with the root CA and
// all secrets, so a node never gets it. To open a repository, the node sends the parameters of its
// key file, and the manager derives the key from the password.

const (
	// maxCost is the highest cost N of scrypt that a manager derives a key with. It is restic's.
	// Backups of the state have a higher one, so no node can have their key derived.
	maxCost = 1 << 15
	// maxQuestions and maxQuestionBytes bound what a node may ask about one repository.
	maxQuestions     = 32
	maxQuestionBytes = 64 << 10
	keySize          = 64
)

// Derive returns the 64 bytes that scrypt derives from a target's password.
type Derive func(salt []byte, n, r, p int) ([]byte, error)

// Access is what a node gets of a [Repository]. The target has no password.
type Access struct {
	Target backupspec.Target
	Derive Derive
}

// place is a target without its password, as it is sent. The secrets of a target are hidden when it
// is encoded, so they have fields of their own.
type place struct {
	Target                         backupspec.Target
	SecretKey, SSHKey, SSHPassword string
	SessionToken                   string `json:",omitempty"`
	HostKeys                       [][]byte
}

func placeOf(t backupspec.Target) *place {
	p := &place{SecretKey: string(t.SecretKey), SSHKey: string(t.SSHKey), SSHPassword: string(t.SSHPassword)}
	p.SessionToken = string(t.SessionToken)
	for _, key := range t.HostKeys {
		p.HostKeys = append(p.HostKeys, key.Marshal())
	}
	t.Password, t.HostKeys = "", nil
	p.Target = t
	return p
}

// access returns the node's access to a place. conn leads to the manager.
func (p *place) access(conn io.ReadWriter) (*Access, error) {
	if p == nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "the request has no backup target")
	}
	t := p.Target
	t.Password, t.SecretKey = "", backupspec.Secret(p.SecretKey)
	t.SSHKey, t.SSHPassword = backupspec.Secret(p.SSHKey), backupspec.Secret(p.SSHPassword)
	t.SessionToken = backupspec.Secret(p.SessionToken)
	for _, b := range p.HostKeys {
		key, err := ssh.ParsePublicKey(b)
		if err != nil {
			return nil, fmt.Errorf("read the target's host key: %w", err)
		}
		t.HostKeys = append(t.HostKeys, key)
	}
	return &Access{Target: t, Derive: asker(conn)}, nil
}

type question struct {
	Salt    []byte
	N, R, P int
}

type answer struct {
	Key   []byte
	Error string
}

func asker(conn io.ReadWriter) Derive {
	answers := json.NewDecoder(conn)
	return func(salt []byte, n, r, p int) ([]byte, error) {
		var a answer
		err := json.NewEncoder(conn).Encode(question{salt, n, r, p})
		if err == nil {
			err = answers.Decode(&a)
		}
		if err == nil && a.Error != "" {
			err = errors.New(a.Error)
		}
		if err != nil {
			return nil, fmt.Errorf("ask a manager for the repository's key: %w", err)
		}
		return a.Key, nil
	}
}

func (q question) answer(password backupspec.Secret) answer {
	if q.N > maxCost || q.R > 8 || q.P > 128 {
		return answer{Error: fmt.Sprintf("a key file of the backup repository has the scrypt parameters N=%d, r=%d and p=%d, which are beyond the limits that Skep supports", q.N, q.R, q.P)}
	}
	key, err := scrypt.Key([]byte(password), q.Salt, q.N, max(q.R, 1), max(q.P, 1), keySize)
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{Key: key}
}

// doAt is do for a request about a repository.
func (c *Client) doAt(ctx context.Context, node string, req request, repo Repository, progress Progress) (reply, error) {
	target, err := backupspec.ParseTarget(repo.Target)
	if err != nil {
		return reply{}, errkind.Errorf(errdefs.ErrInvalidArgument, "read the backup target: %w", err)
	}
	target.ReadOnly = c.ReadOnly != nil && c.ReadOnly()
	req.Place = placeOf(target)
	k, err := c.begin(ctx, node, req, progress)
	if err != nil {
		return reply{}, err
	}
	repositories := 1 + len(req.Backup.With) + len(req.RestoreTest.With)
	questions := json.NewDecoder(io.LimitReader(k, int64(repositories)*maxQuestionBytes))
	for range repositories * maxQuestions {
		var q question
		if err = questions.Decode(&q); err == nil {
			err = json.NewEncoder(k).Encode(q.answer(target.Password))
		}
		if err != nil {
			break
		}
	}
	k.end(errors.New("the node has asked for too many repository keys, or for an invalid one")) // unless the call has ended
	return k.wait(ctx)
}
