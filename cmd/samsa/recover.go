package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

func recoverQuorum(f *flagSet) func(*invocation) error {
	var cfg samsa.RecoveryConfig
	planOnly := f.Bool("plan", false, "show the plan, and change nothing")
	f.Func("rejoining", "surviving `brokers` whose directories are on other machines, such as 2,3; partitions wait for their complete replicas", func(text string) error {
		ids, err := parseBrokerIDs(text)
		cfg.Rejoining = append(cfg.Rejoining, ids...)
		return err
	})
	f.BoolVar(&cfg.SuccessorLost, "successor-lost", false, "found a cluster although an earlier recovery has fenced these directories; only if no voter of that cluster is left")
	return func(c *invocation) error {
		cfg.Dirs = c.args
		plan, err := samsa.PlanRecovery(c.interruptCtx, cfg)
		if err != nil {
			return err
		}
		if err := c.PrintJSONOrTable(plan, func(row func(...any)) { writeRecoveryPlan(plan, row) }); err != nil {
			return err
		}
		for _, warning := range recoveryWarnings(plan) {
			c.Warn("%s", warning)
		}
		if *planOnly {
			return nil
		}
		question := fmt.Sprintf("found a new cluster with broker %d as its only voter. Do it on one machine only, and only if most voters are lost for good. Go on", plan.Founder)
		if plan.Founder == 0 {
			question = "let these brokers rejoin the recovered cluster " + plan.NewCluster
		}
		if err := c.confirm("%s", question); err != nil {
			return err
		}
		if plan, err = samsa.RecoverQuorum(c.interruptCtx, cfg); err != nil {
			return fmt.Errorf("%w\nthe recovery may be incomplete: repeat this command before you start a broker", err)
		}
		return c.PrintJSONOrTable(plan, func(row func(...any)) { writeStepsAfterRecovery(plan, cfg.Rejoining, row) })
	}
}

// writeRecoveryPlan lists the directories, and each partition that may not be complete.
func writeRecoveryPlan(plan samsa.RecoveryPlan, row func(...any)) {
	row("DIRECTORY", "BROKER", "METADATA", "REPLICAS", "NEWEST RECORD", "ROLE")
	for _, d := range plan.Directories {
		metadata, newest, role := "none", "-", "rejoins"
		if d.HasMetadata {
			metadata = fmt.Sprintf("term %d, offset %d", d.MetadataTerm, d.MetadataOffset)
		}
		if !d.NewestRecord.IsZero() {
			newest = d.NewestRecord.Local().Format(time.DateTime)
		}
		if d.Broker == plan.Founder {
			role = "founder"
		}
		row(d.Dir, d.Broker, metadata, d.Replicas, newest, role)
	}
	if plan.Founder == 0 {
		return
	}
	atRisk := slices.DeleteFunc(slices.Clone(plan.Partitions), func(p samsa.RecoveryPartition) bool { return p.Outcome == samsa.RecoveryKept })
	row()
	row(fmt.Sprintf("partitions with an in-sync replica among these directories: %d of %d", len(plan.Partitions)-len(atRisk), len(plan.Partitions)))
	if len(atRisk) > 0 {
		row()
		row("PARTITION", "OUTCOME", "END", "REASON")
	}
	for _, p := range atRisk {
		row(fmt.Sprintf("%s/%d", p.Topic, p.Partition), p.Outcome, formatOffset(p.End), p.Reason)
	}
}

func countOutcome(plan samsa.RecoveryPlan, outcome samsa.RecoveryOutcome) (n int) {
	for _, p := range plan.Partitions {
		if p.Outcome == outcome {
			n++
		}
	}
	return n
}

// recoveryWarnings says what a recovery may lose.
func recoveryWarnings(plan samsa.RecoveryPlan) (warnings []string) {
	if plan.Founder == 0 {
		return nil
	}
	if n := countOutcome(plan, samsa.RecoveryMayHaveLost); n > 0 {
		warnings = append(warnings, fmt.Sprintf("partitions that may lose acknowledged records: %d; if another broker has survived, add its directory or name it in -rejoining", n))
	}
	if n := countOutcome(plan, samsa.RecoveryNoReplica); n > 0 {
		warnings = append(warnings, fmt.Sprintf("partitions without a surviving replica: %d", n))
	}
	for _, d := range plan.Directories {
		for _, orphan := range d.Orphans {
			warnings = append(warnings, fmt.Sprintf("%s is kept but not served, because the metadata lacks its partition; samsa dump reads its records", orphan))
		}
	}
	return append(warnings, "if the lost brokers kept serving after these had stopped, the changes of that time are lost; compare the newest record with the time of the outage")
}

func writeStepsAfterRecovery(plan samsa.RecoveryPlan, rejoining []samsa.BrokerID, row func(...any)) {
	var others []samsa.BrokerID
	row()
	for _, d := range plan.Directories {
		if d.Broker != plan.Founder {
			others = append(others, d.Broker)
		}
		if d.Backup != "" {
			row(fmt.Sprintf("The old metadata of broker %d is kept in %s.", d.Broker, d.Backup))
		}
	}
	row(fmt.Sprintf("The recovery is done, and the cluster's ID is %s. Next:", plan.NewCluster))
	count := 0
	step := func(format string, args ...any) {
		count++
		row(fmt.Sprintf("%d. %s", count, fmt.Sprintf(format, args...)))
	}
	if plan.Founder != 0 {
		step("Start broker %d with its usual settings. It accepts writes alone, so they have one replica until others are in sync.", plan.Founder)
	}
	if len(others) > 0 {
		step("Start %s with the recovered data.", nameBrokers(others))
	}
	if len(rejoining) > 0 {
		step("Start %s. A former voter stops when it meets the new cluster: then run samsa recover on its directory, and start it again.", nameBrokers(rejoining))
	}
	lost := slices.DeleteFunc(slices.Clone(plan.FormerVoters), func(id samsa.BrokerID) bool { return slices.Contains(others, id) || slices.Contains(rejoining, id) })
	if len(lost) > 0 {
		step("Start %s with an empty directory; replicas and votes return by themselves. To keep a smaller cluster, use samsa resize.", nameBrokers(lost))
	}
	if countOutcome(plan, samsa.RecoveryNoReplica) > 0 {
		step("Restart each partition that has no surviving replica empty, with samsa partition elect-unclean.")
	}
	step("Run samsa status until it shows no problem.")
}
