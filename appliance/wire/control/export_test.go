package control

// MaxWaiting is how many handshakes may wait.
const MaxWaiting = maxWaiting

// Handshakes returns the tokens of the handshakes' throttle.
func (p *Port) Handshakes() chan struct{} { return p.handshakes.throttle.Tokens }

// Waiting returns how many handshakes wait for a turn.
func (p *Port) Waiting() int { return int(p.handshakes.waiting.Load()) }

// Connections returns the number of open connections.
func (p *Port) Connections() int { return len(p.links.all(func(*link) bool { return true })) }
