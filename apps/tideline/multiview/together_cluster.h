// `tideline multiview --cluster`: runs a group on its nodes, from files or cameras.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "command.h"
#include "planning/task/task_spec.h"

namespace tideline::app {

struct TogetherArguments {
  std::string model;
  std::string config;
  std::string cluster;
  std::string input;
  std::vector<std::string> cameras;
  std::vector<std::string> devices;
  TaskSpec task;    // its events
  double rate = 0;  // 0: not given
  std::string recent = "1s";
  std::string plan;
  std::string patience = "1s";
  std::string timeout = "30s";
  std::uint32_t requests = 0;
  bool verify = false;
  std::string data;
  std::string svg;
};

// REQUIRES: either `input` or `cameras`.
Status run_group(Context& context, const TogetherArguments& arguments);

}  // namespace tideline::app
