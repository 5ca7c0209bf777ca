// train --anomaly and --forecast: a model from one file of readings (train/sensor/sensor_model.h).
#pragma once

#include <string>

#include "command.h"
#include "train/sensor/sensor_model.h"

namespace tideline::app {

struct SensorArguments {
  bool anomaly = false;
  train::SensorModelRequest request;
  bool is_wanted() const { return anomaly || request.forecast; }
};

// REQUIRES: the command has its other options, which these exclude.
void add_sensor_options(CLI::App& command, SensorArguments& arguments);
// Refuses options that have no effect.
Status check_sensor_options(const SensorArguments& arguments);
Status run_sensor_training(const Context& context, const SensorArguments& arguments, const std::string& file,
                           const std::string& out);

}  // namespace tideline::app
