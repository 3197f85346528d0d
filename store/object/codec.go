package object

import (
	"errors"
	"fmt"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"skep/store/errkind"
)

// Encode is the encoding of everything that nodes store or send. It is
// deterministic CBOR, so equal values have equal encodings.
func Encode(v any) ([]byte, error) { return codec().enc.Marshal(v) }

// Decode decodes the result of Encode. Unknown and duplicate fields, tags,
// indefinite lengths and trailing bytes are errors. The caller must limit the
// length of data, and discard v after an error.
func Decode(data []byte, v any) error {
	err := codec().dec.Unmarshal(data, v)
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*cbor.MaxMapPairsError](err); ok {
		return errkind.Errorf(ErrLimits, "more than %d entries in one map", codecPairs)
	}
	if _, ok := errors.AsType[*cbor.MaxArrayElementsError](err); ok {
		return errkind.Errorf(ErrLimits, "more than %d entries in one list", codecElements)
	}
	if _, ok := errors.AsType[*cbor.MaxNestedLevelError](err); ok {
		return errkind.Errorf(ErrLimits, "more than %d levels", codecLevels)
	}
	if _, ok := errors.AsType[*cbor.SemanticError](err); ok {
		return errkind.Errorf(ErrLimits, "text that is not UTF-8")
	}
	return err
}

// ErrLimits is returned for a value that exceeds the limits of the encoding.
// Encode does not check them. No version of this program decodes such a value,
// whichever fields it has.
var ErrLimits = errors.New("beyond the limits of the encoding")

// These limits must never change: replicas of different versions have to refuse
// the same commands.
const (
	codecLevels   = 16
	codecElements = 1 << 16
	codecPairs    = 1 << 12
)

type modes struct {
	enc cbor.EncMode
	dec cbor.DecMode
}

// codec is made at first use, because a process that is only a container's init
// never needs it.
var codec = sync.OnceValue(func() modes {
	eo := cbor.CoreDetEncOptions()
	eo.Time = cbor.TimeRFC3339NanoUTC
	eo.OmitEmpty = cbor.OmitEmptyCBORValue
	eo.TagsMd = cbor.TagsForbidden
	enc, err := eo.EncMode()
	if err != nil {
		panic(fmt.Sprintf("make encoding mode: %v", err))
	}
	dec, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
		UTF8:              cbor.UTF8RejectInvalid,
		MaxNestedLevels:   codecLevels,
		MaxArrayElements:  codecElements,
		MaxMapPairs:       codecPairs,
	}.DecMode()
	if err != nil {
		panic(fmt.Sprintf("make decoding mode: %v", err))
	}
	return modes{enc, dec}
})
