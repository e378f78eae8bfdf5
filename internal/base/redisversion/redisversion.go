// Package redisversion has the version of Redis that the server reports. Clients decide by it which commands they send.
// It changes no command's behaviour. The version of Hapax is hapax_version in INFO.
package redisversion

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Version has one byte for each of its three parts. The zero value stands for Default.
type Version uint32

// Default is what clients require before they use HEXPIRE or their caches. Hapax has only a part of Redis 8.
const Default Version = 0x07_04_00

var errForm = errors.New("argument must be a version such as 7.2.4 or 8.4, with numbers up to 255")

// Parse takes two or three parts.
func Parse(text string) (v Version, err error) {
	parts := strings.Split(text, ".")
	if len(parts) == 2 {
		parts = append(parts, "0")
	}
	for _, part := range parts {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return 0, errForm
		}
		v = v<<8 | Version(n)
	}
	if len(parts) != 3 || v == 0 {
		return 0, errForm
	}
	return v, nil
}

// Number is redis.REDIS_VERSION_NUM of Lua.
func (v Version) Number() uint32 { return uint32(cmp.Or(v, Default)) }

// String always has three parts, because clients parse them.
func (v Version) String() string {
	n := v.Number()
	return fmt.Sprintf("%d.%d.%d", n>>16, n>>8&0xff, n&0xff)
}
