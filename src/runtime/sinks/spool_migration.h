// At start-up, finds the spools beside a store that no configured sink owns by name, and moves their events to the spool of the
// sink that they were meant for. Where that is not certain, the file stays and is reported as an orphan.
//
// - STORE-KEY-ACCESS (destination.h) whose key is still configured: credentials were edited. Events go to the one sink with that
//   key that gets their task.
// - STORE-N, named by list position (spool version 1). If the configuration is the one that wrote it, events go to sink N.
//   Otherwise they go to the one sink that gets their task and would have stored them in the same way. What remains is renamed to
//   STORE-N-unassigned, because its position has lost its meaning.
#pragma once

#include <string>
#include <vector>

#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/route.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::answers {

struct SpoolMigration {
  std::vector<SinkStatus> orphans;
  std::vector<std::string> news;  // for the log
};

// Without routes, every sink gets every task. Never fails: a file that cannot be moved is an orphan, and one that another process
// has open is skipped. REQUIRES: the sinks' own spools are closed.
SpoolMigration migrate_spools(const std::string& store, const std::vector<AnswerSink>& sinks, const std::vector<Route>& routes,
                              bool is_same_config);

}  // namespace tideline::answers
