package command

// Origin says where a client of leader-port has connected. Its socket on the leader may come from another node.
type Origin struct {
	Addr, LocalAddr string // both ends of the client's own connection
	TLS             bool   // the client begins with a handshake, which the leader answers
	Node            uint64 // the node that passes its bytes on, 0 if it has connected to the leader
}
