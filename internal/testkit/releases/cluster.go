package releases

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// Nodes are the ports of three nodes, which also name their directories. A node's files contain the
// addresses of the others, so a frozen cluster cannot use just any free ports. These, and those
// between the nodes, are below the ports that the system hands out.
var Nodes = []string{"19701", "19702", "19703"}

// ClusterNodes is the value of the directive cluster-nodes.
const ClusterNodes = "127.0.0.1:19701,127.0.0.1:19702,127.0.0.1:19703"

// ReserveNodes waits until the ports of the nodes are free. Until the result is closed, it keeps other callers away,
// also those in other processes. It waits for its turn without a limit, because any number of callers may come first.
func ReserveNodes() (reservation net.Listener, err error) {
	const pause = 50 * time.Millisecond
	for ; ; time.Sleep(pause) {
		if reservation, err = net.Listen("tcp", "127.0.0.1:19700"); !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	// No caller has these ports now. But a child process keeps those of its parent open until it runs its program.
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(pause) {
		if err = free(19701, 19702, 19703, 29701, 29702, 29703); err == nil {
			return reservation, nil
		}
	}
	return nil, errors.Join(err, reservation.Close())
}

func free(ports ...int) error {
	for _, port := range ports {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		l.Close()
	}
	return nil
}

// Leader waits until one of the nodes leads, and both others follow it. After a minute it returns nil.
func Leader(ctx context.Context, nodes []*redis.Client) *redis.Client {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, node := range nodes {
			info := node.Info(ctx, "everything").Val()
			if strings.Contains(info, "cluster_leads:1") && strings.Contains(info, "min_slaves_good_slaves:2") {
				return node
			}
		}
	}
	return nil
}
