// Package parts runs the parts of a node as one group. Each part has a package below this one, which connects the
// packages that do its work. A part imports only parts that come before it in the list in appliance/node.go.
package parts

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// Loop is work of a part that goes on until ctx is done. Its name prefixes its errors.
type Loop struct {
	name string
	run  func(context.Context) error
}

// NewLoop returns a loop.
func NewLoop(name string, run func(context.Context) error) Loop { return Loop{name, run} }

// Run runs loops until ctx ends or one of them fails.
func Run(ctx context.Context, loops []Loop) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, l := range loops {
		g.Go(func() error {
			if err := l.run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			return nil
		})
	}
	return g.Wait()
}
