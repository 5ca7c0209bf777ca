// Finds the lowest-energy placement for a cost table within a deadline, and prints the alternatives:
//   plan examples/tables/site.json 200ms
// To plan a model, set .cluster and .model (or .profiles) instead of .table.
#include <tideline/tideline.h>

#include <cstdio>

tideline::Status plan(const std::string& table, const std::string& deadline) {
  tideline::PlanQuery query{.table = table, .question = {.objective = tideline::Objective::kEnergy}};
  TIDELINE_CHECK_OK(tideline::add_limit("latency=" + deadline, query.question.limits));
  TIDELINE_TRY(const tideline::PlanReply reply, tideline::ask_plan(query, {}));

  for (const auto& part : reply.best.parts) std::printf("%s runs ops %u to %u\n", part.node.c_str(), part.first, part.last);
  std::printf("%.1f ms, %.3f J\n%s\n", reply.best.values.latency_ms, reply.best.values.energy_j, reply.verdict.c_str());
  for (const auto& other : reply.others)
    std::printf("  %s: %.3f J %s\n", other.name.c_str(), other.values.energy_j, other.why_not.c_str());
  for (const std::string& change : reply.changes) std::printf("  %s\n", change.c_str());
  return {};
}

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  const tideline::Status status = plan(argv[1], argv[2]);
  if (!status) std::fprintf(stderr, "plan: %s\n", status.error().message.c_str());
  return status ? 0 : 1;
}
