package session

import "github.com/hapaxkv/hapax/internal/command"

// min-replicas-to-write: writes are refused while too few other nodes answer. A standalone server has none.

const errNoReplicas = command.Error("NOREPLICAS Not enough good replicas to write.")

// replicaCount is the number of replicas in one round. It is counted only when somebody asks, because that
// takes a lock of the cluster.
type replicaCount struct {
	counted bool
	good    int
}

func (ex *Executor) lacksReplicas() bool {
	if ex.tun.MinReplicas == 0 {
		return false
	}
	if !ex.replicas.counted {
		ex.replicas = replicaCount{true, ex.instance.GoodReplicas()}
	}
	return ex.replicas.good < ex.tun.MinReplicas
}

// GoodReplicas returns how many other nodes answer. A new node does not count before it has caught up.
func (c *Instance) GoodReplicas() (n int) {
	if c.Cluster == nil {
		return 0
	}
	v := c.Cluster.View()
	for _, node := range v.Others() {
		if node.Voter || node.Informed {
			n++
		}
	}
	return n
}
