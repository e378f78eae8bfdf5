package testserver

import (
	"net"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPortStaysReservedAcrossRestarts(t *testing.T) {
	port := FreePort(t)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	for range 2 {
		stranger, err := newSocket()
		require.NoError(t, err)
		require.ErrorIs(t, syscall.Bind(stranger, &syscall.SockaddrInet4{Port: number}), syscall.EADDRINUSE)
		require.NoError(t, syscall.Close(stranger))

		_, err = net.Dial("tcp", "127.0.0.1:"+port)
		require.ErrorIs(t, err, syscall.ECONNREFUSED)

		server, err := net.Listen("tcp", "127.0.0.1:"+port)
		require.NoError(t, err)
		require.NoError(t, server.Close())
	}
}
