package remote

import (
	"golang.org/x/sync/errgroup"

	"skep/store/object"
)

// Parallel is how many nodes are asked at a time.
const Parallel = 64

// Answer is a node's reply, or why there is none.
type Answer[T any] struct {
	Node  *object.Node
	Value T
	Err   error
}

// Each calls f for the nodes, several at a time, and returns the results in their order.
func Each[T any](nodes []*object.Node, f func(*object.Node) (T, error)) []Answer[T] {
	all := make([]Answer[T], len(nodes))
	var g errgroup.Group
	g.SetLimit(Parallel)
	for i, n := range nodes {
		g.Go(func() error {
			value, err := f(n)
			all[i] = Answer[T]{n, value, err}
			return nil
		})
	}
	_ = g.Wait() // the answers have the errors
	return all
}
