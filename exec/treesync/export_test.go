package treesync

import "time"

// AuditAll has the next snapshot audit as if a day had passed.
func (m *Mirror) AuditAll() { m.large.audited = time.Time{} }

// LoseReports drops what the kernel has reported of a file.
func (m *Mirror) LoseReports(path string) {
	if f := m.large.byPath[path]; f.trace != nil {
		f.trace.Take(true)
	}
}

// ForgetWriters has the next snapshot look again which files are open.
func (m *Mirror) ForgetWriters() {
	for _, f := range m.large.byPath {
		f.seenOpen = time.Time{}
	}
}

// Traces reports whether the mirror relies on the kernel's reports.
func (m *Mirror) Traces() bool { return m.large.tracer != nil }

// Narrowed reports whether the last pass did without a walk.
func (m *Mirror) Narrowed() bool { return m.scope.narrowed && m.scope.watch != nil }

// Expect makes the mirror believe that its last freezes took that long, and that many times as long as their rehearsals.
func (m *Mirror) Expect(ratio float64, took time.Duration) {
	m.freezes = freezes{ratio, [2]time.Duration{took, took}}
}

// HealthUnder returns the health after a snapshot with that limit.
func (m *Mirror) HealthUnder(maxPause time.Duration) Health {
	(&snapshot{mirrors: []*Mirror{m}, maxPause: maxPause}).publishHealth(true)
	return m.Health()
}
