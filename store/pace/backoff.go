package pace

import "time"

// Backoff is a pause between attempts that starts at First and doubles after each, up to Max.
type Backoff struct {
	First, Max time.Duration

	pauses int // how many Next has returned since the last Reset
}

// Next returns the pause before the next attempt.
func (b *Backoff) Next() time.Duration {
	d := b.After(b.pauses)
	b.pauses++
	return d
}

// Reset starts again at First, usually after a success.
func (b *Backoff) Reset() { b.pauses = 0 }

// After returns the pause that follows that many earlier ones, for callers that count attempts themselves.
func (b Backoff) After(pauses int) time.Duration {
	d := b.First
	for ; pauses > 0 && 0 < d && d < b.Max; pauses-- {
		d *= 2
	}
	return min(d, b.Max)
}
