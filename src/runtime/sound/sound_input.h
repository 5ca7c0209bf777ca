// The sound that `run --input` names: a recording, a folder of them, a camera's audio track or an ALSA device.
#pragma once

#include <memory>
#include <string>

#include "runtime/pipeline/live_input.h"

namespace tideline {

// Whether a live input is read as sound: it has nothing else, or model.yaml describes sound. A model.yaml that cannot be read is
// reported when the model is loaded; one on standard input is not looked at, since it can be read only once.
bool reads_sound(const std::string& address, const std::string& config);

// Whether `input` is a folder that is read as sound, window by window. A folder of clips is not: WAV and .npy files that are one
// request each, because they fit the window or model.yaml crops them. Channels that cancel make it sound, for the warning.
bool is_folder_of_recordings(const std::string& input, const std::string& config);

// Waits for the first sound, so that a wrong source fails before the model is measured: kDisconnected says why none has come.
Result<std::unique_ptr<LiveInput>> open_sound_input(camera::CameraSettings source, const Control& control);

}  // namespace tideline
