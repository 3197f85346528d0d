package lease

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"
)

// A lease is renewed by two UDP datagrams: a question from the volume's home node, and a promise from the leader or the
// standby. Both consist of a [header], the volume's ID, and an HMAC of those under the key of the lease's term. A
// promise repeats its question and has the same size. Nodes of different versions exchange these messages, so the layout
// must not change.
//
// A [Notice] is a question whose ID is followed by a zero byte and JSON. It gets no answer, and a version without
// notices finds no such volume.

const (
	// QuestionMagic begins a question.
	QuestionMagic = "skl?"
	promiseMagic  = "skl!"
	// Two other answers take the place of a promise. With a waiver, a standby says that it will not take over in this
	// term. With a dismissal, the leader asks the home to end the lease now.
	waiverMagic    = "skl+"
	dismissalMagic = "skl-"

	maxMessage = 512
)

type header struct {
	Magic [4]byte
	// Asker is a random number that identifies the asking process. It ignores promises with another number, whose Asked
	// may be a time of an earlier boot.
	Asker uint64
	// Asked is the home's [Boottime], and Day its time of day in Unix nanoseconds.
	Asked time.Duration
	Day   int64
	// ByLeader is set in the promise of a leader.
	ByLeader bool
}

// follows reports whether h is of a later question than the one with these two times. Either clock may go back, the time
// of day if somebody sets it and Boottime with a reboot, so it is enough that one has advanced.
func (h header) follows(asked time.Duration, day int64) bool { return h.Asked > asked || h.Day > day }

type message struct {
	header
	volume string
	notice Notice
}

func (m message) isNotice() bool { return m.notice != Notice{} }

func (m message) sign(magic string, key []byte) []byte {
	m.Magic = [4]byte([]byte(magic))
	b, _ := binary.Append(nil, binary.BigEndian, m.header) // which has a fixed size
	b = append(b, m.volume...)
	if m.isNotice() {
		text, _ := json.Marshal(m.notice) //nolint:errchkjson // numbers and flags always encode
		b = append(append(b, 0), text...)
	}
	return append(b, sum(key, b)...)
}

func sum(key, b []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(b)
	return mac.Sum(nil)
}

// decode parses a message without authenticating it. The caller needs the volume's ID to find the key, and must then
// call [signedWith].
func decode(b []byte, magics ...string) (m message, ok bool) {
	size, err := binary.Decode(b, binary.BigEndian, &m.header)
	if err != nil || !slices.Contains(magics, string(m.Magic[:])) || len(b) <= size+sha256.Size {
		return m, false
	}
	volume, notice, hasNotice := bytes.Cut(b[size:len(b)-sha256.Size], []byte{0})
	m.volume = string(volume)
	return m, !hasNotice || json.Unmarshal(notice, &m.notice) == nil && m.isNotice()
}

// signedWith reports whether the HMAC of a message that [decode] has accepted is valid for a key.
func signedWith(b, key []byte) bool {
	text := len(b) - sha256.Size
	return len(key) > 0 && hmac.Equal(b[text:], sum(key, slices.Clip(b[:text])))
}
