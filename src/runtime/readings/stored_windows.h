// Readings and SensorWindows as an input spool has them. Pure functions, safe for damaged records. `shift` turns stored
// monotonic times into this process's.
#pragma once

#include <memory>

#include <input.pb.h>

#include "core/series/sensor_windows.h"

namespace tideline {

std::int64_t stored_time(SteadyTime time);
SteadyTime restored_time(std::int64_t ns, Nanos shift);

void save_reading(const series::Reading& from, proto::InputMessage::Reading& to);
void restore_reading(const proto::InputMessage::Reading& from, series::Reading& to);

void save_windows(const series::SensorWindows& from, proto::SensorWindows& to);
// With the stored hop and rules.
std::unique_ptr<series::SensorWindows> restore_windows(const proto::SensorWindows& from, series::WindowShape shape,
                                                       std::vector<std::string> fields, Nanos shift);

}  // namespace tideline
