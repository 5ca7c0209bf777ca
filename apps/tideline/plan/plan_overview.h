// A model's plan as a verdict with one table of the options; and a gateway and a server without a cluster file.
#pragma once

#include <optional>

#include "command.h"
#include "planning/choose/choose.h"

namespace tideline::app {

struct TwoMachines {
  std::optional<double> bytes_per_s;
  std::optional<double> slowdown;
  std::optional<Millis> rtt;

  bool is_given() const { return bytes_per_s || slowdown || rtt; }
  // REQUIRES: bytes_per_s.
  Cluster cluster() const;
};
// --bandwidth, --slowdown and --rtt.
void add_two_machine_options(CLI::App& command, TwoMachines& machines);

// `recodes_video`: the input is video, whose frames leave the source as JPEG files.
Status print_overview(const Context& context, const PlanAnswer& answer, const PlanChoice& choice, bool recodes_video);

}  // namespace tideline::app
