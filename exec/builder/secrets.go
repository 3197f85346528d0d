package builder

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/opencontainers/go-digest"

	"skep/exec/buildspec"
	"skep/exec/reexec"
)

// stepSecrets are the secrets of one RUN. The container has them outside of its writable layer
// and of its config.
type stepSecrets struct {
	files []reexec.File
	env   []string
	// given says that they have a value of the request.
	given bool
}

// secretID returns the name of the secret that a mount asks for.
func secretID(m *instructions.Mount) string {
	return cmp.Or(m.Source, m.CacheID, path.Base(m.Target))
}

// secretsOf returns the secrets that mounts ask for. For an optional one that the request does
// not have, there is no file, and its variable is empty.
func (s *stage) secretsOf(ctx context.Context, mounts []*instructions.Mount) (all stepSecrets, err error) {
	for _, m := range mounts {
		if m.Type != instructions.MountTypeSecret {
			continue
		}
		id := secretID(m)
		if err = s.fetchSecret(ctx, id); err != nil {
			return all, err
		}
		data, given := s.secrets[id]
		if !given && m.Required {
			return all, invalid("secret %s: not found; specify it with --secret id=%[1]s,src=FILE", id)
		}
		all.given = all.given || given
		if m.Env != nil {
			if bytes.IndexByte(data, 0) >= 0 {
				return all, invalid("secret %s contains a NUL byte, which an environment variable cannot hold; mount it as a file", id)
			}
			all.env = append(all.env, cmp.Or(*m.Env, id)+"="+string(data))
		}
		if given && (m.Env == nil || m.Target != "") {
			all.files = append(all.files, reexec.File{
				Target: s.absolute(cmp.Or(m.Target, "/run/secrets/"+path.Base(id))), Data: data,
				UID: valueOr(m.UID, 0), GID: valueOr(m.GID, 0), Mode: fs.FileMode(valueOr(m.Mode, 0o400)),
			})
		}
	}
	return all, nil
}

// fetchSecret adds a secret to those of the job, if the client of a session has it.
func (j *job) fetchSecret(ctx context.Context, id string) error {
	if _, known := j.secrets[id]; known || j.req.Session == nil {
		return nil
	}
	data, err := j.req.Session.Client.Secret(ctx, id)
	if data == nil || err != nil {
		return err
	}
	j.secrets[id], err = readInput(buildspec.Input{Kind: buildspec.Secret, Name: id, Data: bytes.NewReader(data)}, buildspec.MaxSecret)
	return err
}

// secretsDigest returns [rerun.secrets]. A step that may come from the cache needs no secrets.
func (s *stage) secretsDigest(ctx context.Context, mounts []*instructions.Mount) (digest.Digest, error) {
	if !s.noCache {
		return "", nil
	}
	all, err := s.secretsOf(ctx, mounts)
	values := all.env
	for _, f := range all.files {
		values = append(values, f.Target, string(f.Data))
	}
	return digest.FromString(fmt.Sprintf("%q", values)), err
}
