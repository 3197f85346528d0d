package walktest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// Laptop is a [World] that also has a computer which is no node, from which a user can connect to the swarm.
type Laptop interface {
	// RunOutside runs skep there, and returns what it has printed.
	RunOutside(ctx context.Context, stdin string, args ...string) (string, error)
}

const admitsUsers = "a user's context opens the swarm until the user is revoked"

// mendUsers checks the access of remote users, each time the random test has repaired all faults. It adds a user, who
// must be able to list the nodes from the laptop, and revokes that user, who must then be refused.
//
// Only runs with WireGuard do this. Users raise the swarm's format level, as WireGuard does anyway, and the other
// runs leave that to their upgrade.
func (w *walk) mendUsers() error {
	laptop, ok := w.world.(Laptop)
	if !ok || !w.Script.WireGuard {
		return nil
	}
	var name string
	listNodes := func() error {
		out, err := w.outside(laptop, "--context", name, "node", "ls")
		if err != nil {
			return errors.New(out)
		}
		return nil
	}
	err := w.await(patience, func() error {
		w.findDesk()
		w.colleagues++
		name = fmt.Sprint("colleague", w.colleagues)
		file := filepath.Join(w.Dir, name+".dockercontext")
		if out, ok := w.run(w.desk, "credentials", "add", name, "--role", "operator", "--exec", "--output", file); !ok {
			return errors.New(out)
		}
		_, err := w.outside(laptop, "context", "import", name, file)
		return err
	})
	if err == nil {
		err = w.await(patience, listNodes)
	}
	if err != nil {
		return violated(admitsUsers, "%s gets no access: %v", name, err)
	}
	err = w.await(patience, func() error {
		if out, ok := w.run(w.desk, "credentials", "revoke", name); !ok {
			return errors.New(out)
		}
		return nil
	})
	if err != nil {
		return violated(admitsUsers, "%s cannot be revoked: %v", name, err)
	}
	if listNodes() == nil {
		return violated(admitsUsers, "%s is revoked, and still lists the nodes", name)
	}
	w.run(w.desk, "credentials", "ls")
	w.run(w.desk, "audit", "trim", "--keep", "20", "--older-than", "1s")
	return w.renewAsAdmin(laptop, name)
}

// renewAsAdmin lets a revoked user return as an admin, with the same context, and renew it.
func (w *walk) renewAsAdmin(laptop Laptop, name string) error {
	err := w.await(patience, func() error {
		w.colleagues++
		file := filepath.Join(w.Dir, fmt.Sprint("admin", w.colleagues, ".dockercontext"))
		if out, ok := w.run(w.desk, "credentials", "add", name, "--role", "admin", "--output", file); !ok {
			return errors.New(out)
		}
		for _, args := range [][]string{{"context", "import", name, file}, {"credentials", "renew", "--expiry", "400d"}, {"node", "ls"}} {
			if out, err := w.outside(laptop, append([]string{"--context", name}, args...)...); err != nil {
				return errors.New(out)
			}
		}
		return nil
	})
	if err != nil {
		return violated(admitsUsers, "%s cannot renew their context: %v", name, err)
	}
	return nil
}

func (w *walk) outside(laptop Laptop, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(w.ctx, commandLimit)
	defer cancel()
	w.note("laptop$ skep %s", strings.Join(args, " "))
	out, err := laptop.RunOutside(ctx, "", args...)
	w.note("  %s", strings.TrimSpace(out))
	return out, err
}
