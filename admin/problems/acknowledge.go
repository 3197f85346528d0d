package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
)

// A warning that a user knows of and cannot fix now would hide new ones. The user can therefore acknowledge it, with
// "skep status ack". It is then listed separately, and nothing alerts on it. Critical problems cannot be acknowledged.
//
// An acknowledgement lasts either for a given time, or until the problem changes: it has another code, or it ends
// and begins again. Acknowledgements are compared with the problems whenever those are listed, so no loop has to delete
// the ones that have lapsed.

const (
	// idLength is how much of a problem's key users see.
	idLength = 8
	// maxAcknowledgements limits the acknowledgements of a swarm.
	maxAcknowledgements = 200
)

// Acknowledgement is an acknowledged problem, as the API shows it.
type Acknowledgement struct {
	// ID, Kind, What and Node are those of the problem.
	ID   string
	Kind Kind
	What string
	Node string `json:",omitempty"`
	// By is the user who acknowledged it.
	By string
	At time.Time
	// Until is zero if it is acknowledged until it changes.
	Until time.Time `json:",omitzero"`
	// Absent is set if the problem does not exist now. It stays acknowledged if it returns in time.
	Absent bool `json:",omitempty"`
}

// AcknowledgeRequest is the body of POST /skep/problems/accepted.
type AcknowledgeRequest struct {
	// Problem is an ID, or a kind of which there is one problem.
	Problem string
	// For is 0 to acknowledge it until it changes.
	For time.Duration `json:",omitempty"`
}

func idOf(key string) string { return key[:min(len(key), idLength)] }

// shown converts a stored acknowledgement to its form in the API.
func shown(a object.Acknowledgement) Acknowledgement {
	return Acknowledgement{ID: idOf(a.Key), Kind: Kind(a.Kind), What: a.What, Node: a.Node, By: a.By, At: unixTime(a.At).UTC(), Until: unixTime(a.Until).UTC()}
}

func expired(a object.Acknowledgement, now time.Time) bool {
	return a.Until != 0 && now.UnixNano() >= a.Until
}

// covers reports whether a, which has the key of p, is in force for p.
func covers(a object.Acknowledgement, p Problem, now time.Time) bool {
	switch {
	case p.Severity == Critical:
		return false
	case a.Until != 0:
		return !expired(a, now)
	}
	// The acknowledgement has no time limit, so it holds only for the same occurrence, with the same values.
	recurred := p.Since.After(unixTime(a.Since))
	return !recurred && !hasChanged(a, p)
}

// marked sets the ID of each problem, and its acknowledgement if one is in force. It returns all.
func marked(f Facts, all []Problem) []Problem {
	for i := range all {
		p, key := &all[i], all[i].Key()
		p.ID = idOf(key)
		for _, a := range f.Acknowledged {
			if a.Key == key && covers(a, *p, f.Now) {
				p.Acknowledged = new(shown(a))
				p.Acknowledged.What = p.What
			}
		}
	}
	return all
}

// Open returns the problems that nobody has acknowledged.
func Open(all []Problem) []Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.Acknowledged != nil })
}

// Acknowledgements returns the acknowledgements that are in force. all is the result of [All]. An acknowledgement with
// a time limit stays in force while its problem is absent.
func Acknowledgements(f Facts, all []Problem) []Acknowledgement {
	list := []Acknowledgement{}
	for _, a := range f.Acknowledged {
		i := slices.IndexFunc(all, func(p Problem) bool { return p.ID == idOf(a.Key) })
		hasTimeLeft := a.Until != 0 && !expired(a, f.Now)
		switch {
		case i >= 0 && all[i].Acknowledged != nil:
			list = append(list, *all[i].Acknowledged)
		case i < 0 && hasTimeLeft:
			absent := shown(a)
			absent.Absent = true
			list = append(list, absent)
		}
	}
	return list
}

// Acknowledge adds an acknowledgement for the problem that req names. It returns the new list to store, without expired
// entries, and the new acknowledgement. all is the result of [All].
func Acknowledge(stored []object.Acknowledgement, all []Problem, req AcknowledgeRequest, user string, now time.Time) ([]object.Acknowledgement, Acknowledgement, error) {
	const longest = 10 * 365 * 24 * time.Hour
	if req.For < 0 || req.For > longest {
		return nil, Acknowledgement{}, errkind.Errorf(errdefs.ErrInvalidArgument, "cannot acknowledge a problem for %v: the duration must be between zero and ten years", req.For)
	}
	p, err := pick(all, req.Problem, func(p Problem) (string, Kind) { return p.ID, p.Kind })
	if err != nil {
		return nil, Acknowledgement{}, err
	}
	if p.Severity == Critical {
		return nil, Acknowledgement{}, errkind.Errorf(errdefs.ErrConflict, "problem %s is critical, and only warnings can be acknowledged: %s", p.ID, p.What)
	}
	a := object.Acknowledgement{
		Key: p.Key(), Kind: string(p.Kind), What: Shorten([]Problem{p})[0].What, Node: p.Node,
		Since: cmp.Or(p.Since, now).UnixNano(), Code: p.Code, By: user, At: now.UnixNano(),
	}
	if req.For != 0 {
		a.Until = now.Add(req.For).UnixNano()
	} else {
		a.Wording = currentWording
	}
	next := slices.DeleteFunc(slices.Clone(stored), func(o object.Acknowledgement) bool { return o.Key == a.Key || expired(o, now) })
	if len(next) >= maxAcknowledgements {
		// Make room by dropping the acknowledgements without a time limit that cover no present problem. They are kept
		// until now because their problem may only be missing from a node's late report.
		next = slices.DeleteFunc(next, func(o object.Acknowledgement) bool {
			return o.Until == 0 && !slices.ContainsFunc(all, func(p Problem) bool { return p.Acknowledged != nil && p.ID == idOf(o.Key) })
		})
	}
	if len(next) >= maxAcknowledgements {
		return nil, Acknowledgement{}, errkind.Errorf(errdefs.ErrConflict, "the swarm has reached the limit of %d acknowledged problems; undo one with 'skep status unack'", maxAcknowledgements)
	}
	return append(next, a), shown(a), nil
}

// Unacknowledge removes the acknowledgement with the given ID or kind. It returns the new list to store, and the removed
// acknowledgement.
func Unacknowledge(stored []object.Acknowledgement, inForce []Acknowledgement, name string) ([]object.Acknowledgement, Acknowledgement, error) {
	a, err := pick(inForce, name, func(a Acknowledgement) (string, Kind) { return a.ID, a.Kind })
	if errdefs.IsNotFound(err) {
		err = errkind.Errorf(errdefs.ErrNotFound, "no acknowledged problem has the ID or kind %q; run 'skep status ack --list' to list them", name)
	}
	if err != nil {
		return nil, a, err
	}
	return slices.DeleteFunc(slices.Clone(stored), func(o object.Acknowledgement) bool { return idOf(o.Key) == a.ID }), a, nil
}

// pick returns the problem or acknowledgement whose ID or kind is name. It fails unless there is exactly one.
func pick[T any](all []T, name string, namesOf func(T) (id string, kind Kind)) (found T, err error) {
	var ids []string
	for _, each := range all {
		if id, kind := namesOf(each); (name == id || name == string(kind)) && !slices.Contains(ids, id) {
			ids = append(ids, id)
			found = each
		}
	}
	switch len(ids) {
	case 0:
		return found, errkind.Errorf(errdefs.ErrNotFound, "no problem has the ID or kind %q; 'skep status' shows the ID of each warning", name)
	case 1:
		return found, nil
	}
	return found, errkind.Errorf(errdefs.ErrInvalidArgument, "%d problems are of the kind %s: specify one by its ID (%s)", len(ids), name, strings.Join(ids, ", "))
}
