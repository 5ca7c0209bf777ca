// SharedSound: one connection to a source of sound, for any number of listeners. Thread-safe.
//
// A file starts when the first listener subscribes, so that its beginning is not lost while a model is deployed. The files of a
// folder follow each other; one that cannot be read is logged and counted as bad.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "core/base/result.h"
#include "runtime/camera/camera.h"

namespace tideline {

// Whether that address, with its ${NAME} expanded, names a file or a folder: recordings, and no live source.
bool is_recording(const std::string& address);

struct Recordings {
  std::vector<std::string> names;  // of sound and video files, sorted
  std::string note;                // on the other files; empty: there are none
};
// kNotFound if the folder cannot be listed or has none.
Result<Recordings> list_recordings(const std::string& folder);

class SharedSound final : private camera::SoundListener {
 public:
  // Returns at once. Errors as of Camera::open(). REQUIRES: settings.sound.
  static Result<std::shared_ptr<SharedSound>> open(camera::CameraSettings settings);
  ~SharedSound() override;
  SharedSound(const SharedSound&) = delete;
  SharedSound& operator=(const SharedSound&) = delete;

  const camera::CameraSettings& settings() const { return settings_; }
  // The listener gets the sound from now on, on the camera's thread.
  void subscribe(camera::SoundListener& listener);
  // Returns when no call of the listener is running.
  void unsubscribe(camera::SoundListener& listener);
  camera::CameraState state() const;
  // A line for each recording, which changes when the file does.
  std::string listing() const;

 private:
  explicit SharedSound(camera::CameraSettings settings) : settings_(std::move(settings)) {}
  void take(const camera::SoundBlock& block) override;
  void end() override;
  void play_files();
  camera::CameraState play_file(const std::string& name);

  const camera::CameraSettings settings_;
  std::string folder_;              // empty: the address is no folder
  std::vector<std::string> files_;  // their names; empty: a live source
  const CancelToken closing_;
  std::mutex listeners_mutex_;  // held during their calls, which may block
  std::vector<camera::SoundListener*> listeners_;
  mutable std::mutex camera_mutex_;         // guards the next three
  camera::CameraState played_;              // of the files that are over
  std::thread player_;                      // of the files
  std::shared_ptr<camera::Camera> camera_;  // last: its thread uses the members above
};

}  // namespace tideline
