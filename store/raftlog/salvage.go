package raftlog

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"skep/pki/seal"
)

// Salvage reads what is left of a damaged log, and changes nothing. It returns the snapshots,
// and the entries that follow the newest without a gap. It looks at every page of the file by
// itself: an entry's seal proves that this replica stored it.
func Salvage(cfg Config) (*raft.InmemStore, *Snapshots, error) {
	l := &Log{cfg: cfg, domain: seal.Domain("raft log", cfg.ClusterID, cfg.NodeID)}
	snaps := &Snapshots{cfg: &l.cfg, dir: filepath.Join(cfg.Dir, "snapshots"), health: &l.health, log: l}
	if err := snaps.scrub(); err != nil {
		return nil, nil, err
	}
	file, _ := os.ReadFile(filepath.Join(cfg.Dir, fileName)) // as much as can be read
	found := map[uint64]*raft.Log{}
	for at := 0; at+pageHeader <= len(file); at += os.Getpagesize() {
		l.salvagePage(file[at:], found)
	}
	logs := raft.NewInmemStore()
	for i, term := snaps.newest()+1, uint64(0); found[i] != nil && found[i].Term >= term; i++ {
		term = found[i].Term
		if err := logs.StoreLog(found[i]); err != nil {
			return nil, nil, err
		}
	}
	return logs, snaps, nil
}

// salvagePage adds the entries of the page at the beginning of b. A free page may hold an
// entry that was replaced by one of a later term.
func (l *Log) salvagePage(b []byte, found map[uint64]*raft.Log) {
	count := int(binary.LittleEndian.Uint16(b[10:]))
	if binary.LittleEndian.Uint16(b[8:]) != leafPage || pageHeader+count*element > len(b) {
		return
	}
	for i := range count {
		e := b[pageHeader+i*element:]
		from := uint64(u32(e[4:])) + uint64(u32(e[8:]))
		to := from + uint64(u32(e[12:]))
		var sealed raft.Log
		if to > uint64(len(e)) || codec.NewDecoder(bytes.NewReader(e[from:to]), &codec.MsgpackHandle{}).Decode(&sealed) != nil {
			continue
		}
		plain, err := l.cfg.Keyring.Open(l.at(sealed.Index), sealed.Data)
		entry := &raft.Log{Index: sealed.Index}
		if err != nil || decodeEntry(plain, entry) != nil {
			continue
		}
		if was := found[entry.Index]; was == nil || was.Term < entry.Term {
			found[entry.Index] = entry
		}
	}
}
