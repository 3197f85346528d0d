package repofile

import "encoding/binary"

// The bits of the first byte of an entry in a pack's header.
const (
	treeBit       = 1
	compressedBit = 2
)

// FooterSize is the size of the number at the end of a pack, which is the length of its header.
const FooterSize = 4

// AppendHeader completes a pack whose blobs are in data.
func (k *Key) AppendHeader(data []byte, blobs []Blob) []byte {
	var header []byte
	for _, blob := range blobs {
		var bits byte
		if blob.Type == Tree {
			bits |= treeBit
		}
		if blob.Uncompressed > 0 {
			bits |= compressedBit
		}
		header = binary.LittleEndian.AppendUint32(append(header, bits), blob.Length)
		if blob.Uncompressed > 0 {
			header = binary.LittleEndian.AppendUint32(header, blob.Uncompressed)
		}
		header = append(header, blob.ID[:]...)
	}
	return binary.LittleEndian.AppendUint32(k.Seal(data, header), uint32(len(header)+Overhead))
}

// OpenHeader returns the blobs of a pack, or false if its header is damaged.
func (k *Key) OpenHeader(sealed []byte) ([]Blob, bool) {
	header, ok := k.Open(sealed)
	var blobs []Blob
	for offset := uint32(0); len(header) > 0; {
		bits := header[0]
		size := 1 + 4 + len(ID{})
		if bits&compressedBit != 0 {
			size += 4
		}
		if bits > treeBit|compressedBit || len(header) < size {
			return nil, false
		}
		blob := Blob{ID: ID(header[size-len(ID{}) : size]), Type: Data, Offset: offset, Length: binary.LittleEndian.Uint32(header[1:])}
		if bits&treeBit != 0 {
			blob.Type = Tree
		}
		if bits&compressedBit != 0 {
			blob.Uncompressed = binary.LittleEndian.Uint32(header[5:])
		}
		blobs = append(blobs, blob)
		offset += blob.Length
		header = header[size:]
	}
	return blobs, ok
}
