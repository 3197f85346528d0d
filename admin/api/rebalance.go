package api

// Rebalancing is the reply of POST /skep/services/{id}/rebalance.
type Rebalancing struct {
	// Moves are those that would balance the service, in order; at most [MaxMoves].
	Moves []TaskMove
	// Begun is the ID of the new task, if the request has begun the first of them.
	Begun string
	// Reason says why there are no moves. Passes is set if it ends by itself.
	Reason string
	Passes bool
}

// MaxMoves is the most moves that a [Rebalancing] lists.
const MaxMoves = 100

// TaskMove is the move of a slot, such as web.2, between the nodes with these hostnames.
type TaskMove struct{ Slot, From, To string }
