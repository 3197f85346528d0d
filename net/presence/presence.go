// Package presence distinguishes a node whose Skep process is not running from a machine that is down. In the first
// case the node's containers still run, and should neither be replaced nor lose their traffic.
//
// While a node has no session, its keeper process reports over UDP, on request, whether its containers are running
// ([Serve]). The leader asks before it declares a node down ([Asker]), and every node asks before it stops sending
// connections to one that gossip suspects ([Filter]).
//
// Queries go to the gossip port, which is open between all nodes. The keeper reads them from a raw socket, so it never
// prevents the node's process, of any version, from binding that port.
//
// A locked node has no keys, so nothing is signed. A reply must repeat the random number of its query. An attacker who
// can read that number could just as well drop the node's packets, and make it appear down that way.
package presence

import (
	"encoding/binary"
	"encoding/hex"
)

// A question is its magic, a random number, and the first bytes of each container's ID. An
// answer is its magic, the same number, a byte that is 1 if any container runs, and a [State]
// for each container. No answer is much longer than its question. One more byte says that the disk with the
// node's volumes has failed. An earlier version drops such an answer, so the plain one follows it.
const (
	questionMagic = "skp?"
	answerMagic   = "skp!"
	headerSize    = 4 + 16
	prefixSize    = 8
	// maxContainers fit into a packet that needs no fragments.
	maxContainers = 140
)

// State is [Running], [Unknown], or the exit code of a container.
type State uint16

// The states that are no exit code.
const (
	Running State = 256
	Unknown State = 257
)

type nonce [headerSize - len(questionMagic)]byte

// prefix is what a question has of a container's ID.
type prefix [prefixSize]byte

func prefixOf(id string) (p prefix) {
	_, _ = hex.Decode(p[:], []byte(id[:min(len(id), 2*prefixSize)])) // an invalid ID matches no container
	return p
}

func encodeQuestion(n nonce, containers []string) []byte {
	b := append([]byte(questionMagic), n[:]...)
	for _, id := range containers {
		p := prefixOf(id)
		b = append(b, p[:]...)
	}
	return b
}

func isQuestion(b []byte) bool {
	return len(b) >= headerSize && string(b[:len(questionMagic)]) == questionMagic && (len(b)-headerSize)%prefixSize == 0
}

// encodeAnswer answers a valid question from the states of all containers, by ID.
func encodeAnswer(question []byte, all map[string]State) []byte {
	b := append([]byte(answerMagic), question[len(questionMagic):headerSize]...)
	b = append(b, 0)
	states := make(map[prefix]State, len(all))
	for id, s := range all {
		states[prefixOf(id)] = s
		if s == Running {
			b[headerSize] = 1
		}
	}
	for rest := question[headerSize:]; len(rest) > 0; rest = rest[prefixSize:] {
		s, ok := states[prefix(rest)]
		if !ok {
			s = Unknown
		}
		b = binary.BigEndian.AppendUint16(b, uint16(s))
	}
	return b
}

// decodeAnswer decodes what follows the header of an answer about these containers.
func decodeAnswer(b []byte, containers []string) (a Answer, ok bool) {
	plain := 1 + 2*len(containers)
	if a.DiskFailed = len(b) == plain+1; len(b) != plain && !a.DiskFailed {
		return a, false
	}
	known := len(containers) == 0
	for i, id := range containers {
		s := State(binary.BigEndian.Uint16(b[1+2*i:]))
		known = known || s <= Running
		if s < Running {
			if a.Exited == nil {
				a.Exited = map[string]int{}
			}
			a.Exited[id] = int(s)
		}
	}
	a.Running = b[0] == 1 && known
	return a, true
}
